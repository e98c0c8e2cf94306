// Builds elements and formats numbers. Strings only ever become text nodes or values of attributes.
const $ = (selector) => document.querySelector(selector);

// `children`: elements, strings and lists of them; false, null and undefined are left out.
function filled(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children.flat(Infinity).filter(Boolean));
  return element;
}
const html = (tag, attributes = {}, ...children) => filled(document.createElement(tag), attributes, children);
const svg = (tag, attributes = {}, ...children) =>
  filled(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

// Gives `target` the children of `wanted`. Changes only what differs, so selected text and tooltips survive an update.
function patch(target, wanted) {
  const children = [...wanted.childNodes];
  while (target.childNodes.length > children.length) target.lastChild.remove();
  children.forEach((child, i) => {
    const old = target.childNodes[i];
    if (!old) target.append(child);
    else if (old.isEqualNode(child)) return;
    else if (old.cloneNode().isEqualNode(child.cloneNode())) patch(old, child);
    else old.replaceWith(child);
  });
}
const show = (selector, ...children) => patch($(selector), html("div", {}, children));

const grouped = (number) => number.toLocaleString("en");
const counted = (number, one, many = `${one}s`) => `${grouped(number)} ${number === 1 ? one : many}`;
const joined = (...parts) => parts.filter(Boolean).join(" · ");
const clockText = (date) => date.toLocaleTimeString("en-GB");
const sumOf = (list, value) => list.reduce((sum, item) => sum + value(item), 0);

function sizeText(bytes) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  let unit = 0;
  for (; bytes >= 1000 && unit < units.length - 1; ++unit) bytes /= 1024;
  return `${bytes.toFixed(unit > 0 && bytes < 10 ? 1 : 0)} ${units[unit]}`;
}

function durationText(seconds) {
  const [length, unit] = [[86400, "days"], [3600, "h"], [60, "min"]].find(([one]) => seconds >= 2 * one) ?? [1, "s"];
  return `${Math.floor(seconds / length)} ${unit}`;
}
