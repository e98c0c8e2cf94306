// Each transcript gets a new node. ../transcripts/README.md has the format.
#include "sim/store/audit/small_node/trials.h"

namespace mneme::sim {

namespace {

constexpr TrialTranscript kTrialTranscripts[] = {
    {R"(# A split between two attempts of a session. The slots of b and c are below 8000, those of a and d above.
SESSION OPEN -> :=&
SESSION RESUME & -> +OK
SESSION SEQ 1 -> +OK
MSETNX a 1 b 1 c 1 -> :1
SESSION SEQ 2 -> +OK
MULTI -> +OK
INCR b -> +QUEUED
INCR a -> +QUEUED
CLUSTER COUNTKEYSINSLOT 3300 -> +QUEUED
EXEC -> [:2 :2 :1]
SESSION SEQ 3 -> +OK
EVAL return(redis.call('incr','c')) 0 -> :2
SESSION SEQ 4 -> +OK
MULTI -> +OK
DBSIZE -> +QUEUED
INCR d -> +QUEUED
EXEC -> [:3 :1]
until MNEME.SPLIT 2 AT 8000 -> :...
until MSETNX a 0 b 0 -> -CROSSSLOT ...
SESSION SEQ 1 -> +OK
MSETNX a 1 b 1 c 1 -> :1
SESSION SEQ 2 -> +OK
MULTI -> +OK
INCR b -> +QUEUED
INCR a -> +QUEUED
CLUSTER COUNTKEYSINSLOT 3300 -> +QUEUED
EXEC -> [:2 :2 :1]
SESSION SEQ 3 -> +OK
EVAL return(redis.call('incr','c')) 0 -> :2
SESSION SEQ 4 -> +OK
MULTI -> +OK
DBSIZE -> +QUEUED
INCR d -> +QUEUED
EXEC -> [:3 :1]
# New numbers must keep to one slot.
SESSION SEQ 5 -> +OK
RENAME b c -> -CROSSSLOT ...
SESSION SEQ 6 -> +OK
MULTI -> +OK
INCR a -> +QUEUED
DEL b d -> +QUEUED
INCR d -> +QUEUED
EXEC -> -CROSSSLOT ...
SESSION SEQ 7 -> +OK
MULTI -> +OK
INCR b -> +QUEUED
CLUSTER COUNTKEYSINSLOT 0 -> +QUEUED
EXEC -> -CROSSSLOT ...
SESSION SEQ 8 -> +OK
MULTI -> +OK
INCR b -> +QUEUED
DBSIZE -> +QUEUED
EXEC -> -CROSSSLOT ...
MGET a b c d -> ['2' '2' '2' '1']
# Computed keys must keep to the shard.
RPUSH {b}list c a -> :2
SORT {b}list BY nosort LIMIT 0 1 GET * -> ['2']
SORT {b}list BY * -> -CROSSSLOT ...
EVAL return(redis.pcall(unpack(ARGV))) 1 b MGET b c -> ['2' '2']
EVAL return(redis.pcall(unpack(ARGV))) 1 b MGET a c -> -ERR Script attempted to access a non local key...
EVAL return(redis.pcall(unpack(ARGV))) 1 b MGET c a -> -ERR Script attempted to access a non local key...
EVAL return(redis.pcall(unpack(ARGV))) 1 b DBSIZE -> -ERR Script attempted to access a non local key...
EVAL return(redis.pcall(unpack(ARGV))) 1 b SCAN 0 -> -ERR Script attempted to access a non local key...
EVAL return(redis.pcall(unpack(ARGV))) 1 b CLUSTER COUNTKEYSINSLOT 0 -> -ERR Script attempted to access a non local key...
SESSION SEQ 9 -> +OK
FLUSHDB -> +OK
MSET a 1 b 1 -> +OK
SESSION SEQ 9 -> +OK
FLUSHDB -> +OK
DBSIZE -> :2
# The upper shard now holds four replies, its limit. A reply belongs to a number and a slot.
SESSION SEQ 10 -> +OK
RENAME a d -> -CROSSSLOT ...
SESSION SEQ 10 -> +OK
INCR a -> -ERR session & holds too many replies...
SESSION SEQ 11 ACK 10 -> +OK
INCR a -> :2
SESSION SEQ 11 -> +OK
INCR d -> :1)"},

    {R"(# Lookups count at the node that makes them, and once, however often a unit is attempted.
MSET a 1 b 2 -> +OK
CONFIG RESETSTAT -> +OK
MGET a b c -> ['1' '2' nil]
EXISTS a c d -> :1
GET a -> '1'
GET c -> nil
TTL c -> :-2
INFO stats -> '...keyspace_hits:4\r\nkeyspace_misses:5\r\n...'
CONFIG RESETSTAT -> +OK
INCR a -> :2
LLEN a -> -WRONGTYPE ...
STRLEN a -> :1
SET a 1 GET -> '2'
TYPE c -> +none
HGETALL c -> []
GETDEL c -> nil
COPY c d -> :0
lua return redis.call('mget', 'b', 'c') -> ['2' nil]
INFO stats -> '...keyspace_hits:4\r\nkeyspace_misses:5\r\n...'
# Each script has a later time than the one before it, and keeps it.
MULTI -> +OK
lua local now = redis.call('time') return redis.call('rpush', 'times', now[1] * 1e6 + now[2]) -> +QUEUED
lua local now = redis.call('time') return now[1] * 1e6 + now[2] - redis.call('lpop', 'times') -> +QUEUED
lua return redis.call('time')[2] - redis.call('time')[2] -> +QUEUED
EXEC -> [:1 :1 :0]
# The prices of Lua's tables. The keys make # double its key until that overflows; the last ones collide after a rehash.
lua local t = {} for i = 1, 99 do t[-i] = 1 end for i = 0, 30 do t[2^i] = 1 end t[3] = 1 return #t -> :4
lua local t = {1, 2, x = 1, y = 1, z = 1} t[3] = 1 return #t -> :3
lua local t = {} for i = 99, 1, -1 do t[i] = 1 end for i = 1, 257 do t[2^52 + i * 511] = 1 end return #t -> :99)"},

    {R"(# Listings in a cluster with one shard. The first two keys have the same scan position, so one page has both.
MSET k9411 1 k10588 1 -> +OK
SCAN 0 COUNT 1 -> ['0' ['k10588' 'k9411']]
lua return redis.call('scan', 0, 'match', 'k9*') -> ['0' ['k9411']]
lua return redis.call('scan', 2^26 - 1) -> ['0' []]
lua return redis.pcall('scan', 2^26) -> -ERR invalid cursor
lua return redis.pcall('scan', 0, 'count', 0) -> -ERR syntax error
lua local seen = {} for i = 1, 32 do seen[redis.call('randomkey')] = 1 end return {seen.k9411, seen.k10588} -> [:1 :1]
# Each listing sees the earlier writes, also those of a script that has waited for a listing itself.
MULTI -> +OK
lua for i = 1, 2 do redis.call('set', 'n' .. redis.call('dbsize'), 1) end -> +QUEUED
KEYS n* -> +QUEUED
DEL n2 -> +QUEUED
DBSIZE -> +QUEUED
KEYS n* -> +QUEUED
DEL n3 -> +QUEUED
DBSIZE -> +QUEUED
EXEC -> [nil ['n2' 'n3'] :1 :3 ['n3'] :1 :2]
# A script that is undone leaves no events, and takes none of earlier commands.
CONFIG SET notify-keyspace-events KAn -> +OK
@2 SUBSCRIBE __keyspace@0__:~a -> ['subscribe' '...' :1]
MULTI -> +OK
SADD ~a 1 -> +QUEUED
lua redis.call('del', KEYS[1]) string.rep('x', 2^30) -> +QUEUED
SINTERSTORE ~a ~none -> +QUEUED
EXEC -> [:1 -ERR Script exceeded ... :0]
@2 -> [... 'new']
@2 -> [... 'sadd']
@2 -> [... 'del']
SET ~b 1 -> +OK
MULTI -> +OK
SET ~a 1 -> +QUEUED
SINTERSTORE ~b ~none -> +QUEUED
EXEC -> [+OK :0]
@2 -> [... 'new']
@2 -> [... 'set'])"},

    {R"(# With this budget, a collection is full at 8 KiB. MNEME.RESTORE may fill it twice.
CONFIG SET maxmemory 32768 -> +OK
MNEME.RESTORE BEGIN 1 1 -> +OK
MNEME.RESTORE PUT 1 ~h 3 0 a <16000a> -> +OK
MNEME.RESTORE PUT 1 ~h 3 0 b <384b> -> +OK
MNEME.RESTORE PUT 1 ~h 3 0 b <384b> -> +OK
MNEME.RESTORE PUT 1 ~h 3 9500000000000 c 1 -> -OOM the hash has...
MNEME.RESTORE PUT 1 ~x 11 0 \x09\x08 \x08\x08\x08 -> -ERR the value is not in the stored form of its kind
MNEME.RESTORE PUT 1 ~x 11 0 \x09\x08 \x09\x08\x08 -> -ERR the value is not in the stored form of its kind
MNEME.RESTORE PUT 1 ~x 11 0 \x09\x08 \x0a\x08 -> -ERR the value is not in the stored form of its kind
MNEME.RESTORE PUT 1 ~x 11 0 \x09\x08 \x0a\x08\x08 -> +OK
MNEME.RESTORE END 1 -> +OK
HLEN ~h -> :2
TTL ~h -> :-1
XRANGE ~x - + -> [['1-0' ['' '']]]
# RESTORE counts 32 bytes for each field. A group is one field, and a consumer or a pending entry is two.
lua return redis.pcall('restore', KEYS[1], 0, redis.call('dump', '{s}h')) -> -ERR script: OOM the hash has 16450 bytes...
XGROUP CREATE ~x g 0 -> +OK
XADD ~x 2 f <8192a> -> '2-0'
XGROUP CREATE ~x other 0 -> -OOM the stream has...
XREADGROUP GROUP g ann COUNT 1 STREAMS ~x > -> [['~x' [['1-0' ['' '']]]]]
lua return redis.pcall('restore', KEYS[1], 0, redis.call('dump', '{s}x')) -> -ERR script: OOM the stream has 8424 bytes...
EXISTS ~a -> :0
RPUSH ~l <991a> -> :1
SORT ~l ALPHA <1..9:GET \x23> STORE ~m -> :9
LSET ~l 0 <992a> -> +OK
SORT ~l ALPHA <1..9:GET \x23> STORE ~m -> -OOM the list has 8192 bytes...
# A script may use three full collections, each as often as it likes.
lua for i = 1, 3 do redis.call('hget', '{s}h', 'c') end -> nil
lua redis.call('del', '{s}l') redis.call('hget', '{s}h', 'c') redis.call('lindex', '{s}m', 0) -> -ERR script exceeded its budget...
EXISTS ~l -> :1)"},

    {R"(# No read shows a key whose time is over, although no entry has removed the key yet.
PSETEX b 20 v -> +OK
sleep 25
KEYS * -> []
PSETEX b 20 v -> +OK
sleep 25
DBSIZE -> :0
PSETEX b 20 v -> +OK
sleep 25
RANDOMKEY -> nil
PSETEX b 20 v -> +OK
sleep 25
SCAN 0 -> ['0' []]
PSETEX b 20 v -> +OK
sleep 25
RANGE a z -> []
PSETEX b 20 v -> +OK
sleep 25
CLUSTER COUNTKEYSINSLOT 3300 -> :0
PSETEX b 20 v -> +OK
sleep 25
CLUSTER GETKEYSINSLOT 3300 1 -> []
PSETEX b 20 v -> +OK
sleep 25
TYPE b -> +none
PSETEX b 20 v -> +OK
sleep 25
HGETALL b -> []
# A script asks for the permissions of its user.
ACL SETUSER default -del -> +OK
lua local f = redis.acl_check_cmd return {f('get', 'a'), f('del', 'a'), f('info')} -> [:1 nil nil]
lua return redis.pcall('session', 'open') -> -ERR This Redis command is not allowed from script
lua return redis.pcall('object', 'help') -> -ERR This Redis command is not allowed from script)"},

    {R"(# Until all nodes are upgraded, a script gets the errors of the older release.
lua return redis.pcall('set', KEYS[1], 1) -> +OK
lua return redis.pcall('dump', KEYS[1]) -> -ERR Unknown Redis command called from script
lua return redis.pcall('slowlog', 'len') -> -ERR Unknown Redis command called from script
lua return redis.pcall('info') -> -ERR This Redis command is not allowed from script
lua return redis.acl_check_cmd('none') -> :1)",
     2},
};

// The longest reply of a script is left to a unit test, because a run may take only 64 MiB.
constexpr std::string_view kTranscriptsOfLongValues[] = {
    R"(# The longest names. Scripts make them, which keeps the log short.
XADD ~a 1 f v -> '1-0'
XGROUP CREATE ~a g 0 -> +OK
XREADGROUP GROUP g ann STREAMS ~a > -> [...]
lua return redis.pcall('xgroup', 'create', KEYS[1], ('n'):rep(65536), 0) -> -ERR field name exceeds...
lua return redis.pcall('xgroup', 'createconsumer', KEYS[1], 'g', ('n'):rep(65536)) -> -ERR field name exceeds...
lua return redis.pcall('xreadgroup', 'group', 'g', ('n'):rep(65536), 'streams', KEYS[1], 0) -> -ERR field name exceeds...
lua return redis.pcall('xclaim', KEYS[1], 'g', ('n'):rep(65536), 0, 1) -> -ERR field name exceeds...
lua return redis.pcall('xautoclaim', KEYS[1], 'g', ('n'):rep(65536), 0, 0) -> -ERR field name exceeds...
XPENDING ~a g -> [:1 '1-0' '1-0' [['ann' '1']]]
lua return redis.call('xgroup', 'createconsumer', KEYS[1], 'g', ('n'):rep(65535)) -> :1
lua return redis.pcall('get', ('n'):rep(65536)) -> -ERR key exceeds...
RPUSH list n nn -> :2
lua local n = ('n'):rep(65534) redis.call('set', n .. 'n', 1) return redis.call('sort', 'list', 'alpha', 'get', n .. '*') -> ['1' nil]
FLUSHALL -> +OK
MNEME.RESTORE BEGIN 1 1 -> +OK
MNEME.RESTORE PUT 1 ~a 6 0 <65536n> '' -> -ERR the value is not in the stored form of its kind
MNEME.RESTORE PUT 1 ~a 8 0 <65536n> <8s> -> -ERR the value is not in the stored form of its kind
MNEME.RESTORE PUT 1 ~a 11 0 \x01<65545n> v -> -ERR the value is not in the stored form of its kind
MNEME.RESTORE PUT 1 ~a 2 0 <65535n> v -> +OK
# The longest command of a script has 12 MiB.
lua local t = {('n'):rep(65531)} for i = 2, 192 do t[i] = t[i - 1] end return redis.call('srem', ('k'):rep(956), unpack(t)) -> :0
lua local t = {('n'):rep(65531)} for i = 2, 192 do t[i] = t[i - 1] end return redis.pcall('srem', ('k'):rep(957), unpack(t)) -> -ERR command exceeds...)",

    R"(# The longest string
MULTI -> +OK
SETRANGE ~a 8388607 x -> +QUEUED
APPEND ~a y -> +QUEUED
APPEND ~a '' -> +QUEUED
SETRANGE ~a 8388607 yz -> +QUEUED
GETBIT ~a 67108863 -> +QUEUED
GETRANGE ~a -2 -1 -> +QUEUED
DEL ~a -> +QUEUED
EXEC -> [:8388608 -ERR string exceeds... :8388608 -ERR string exceeds... :0 '\x00x' :1])",

    R"(# An argument and an entry of a stream that are too long
lua return redis.pcall('set', KEYS[1], ('v'):rep(2^23 + 1)) -> -ERR ... exceeds...
lua local t = {('v'):rep(65533)} for i = 2, 128 do t[i] = t[1] end return redis.pcall('xadd', KEYS[1], 1, unpack(t)) -> -ERR Elements are too large to be stored
EXISTS ~a -> :0)",

    R"(# A script that is too costly to compile, and a number that is too long for a line.
raw EVAL "<1..14200:or>" 0\r\n -> -ERR Error compiling script (new function): exceeded the limit of 100000000 units of work
HELLO 3 -> {...}
lua return {big_number = ('1'):rep(65536)} -> '1...1')",

    R"(# Too many listings in one script
lua redis.call('set', KEYS[1], 1) for i = 1, 256 do redis.call('dbsize') end -> -ERR script exceeded its budget...
EXISTS ~a -> :0)",
};

}  // namespace

std::span<const TrialTranscript> trial_transcripts() { return kTrialTranscripts; }
std::span<const std::string_view> transcripts_of_long_values() { return kTranscriptsOfLongValues; }

}  // namespace mneme::sim
