// Each transcript goes to a limit of with_reply_limits() (plan/limits.cc), and one step beyond.
// ../transcripts/README.md has the format.
#include "sim/store/audit/small_node/small_node.h"

namespace mneme::sim {

namespace {

constexpr std::string_view kSmallNodeTranscripts[] = {
    R"(# reply_bytes: the first MGET has exactly 2,000
MSET ~a <990a> ~b <990b> ~c <991c> -> +OK
MGET ~a ~b -> ['a...' 'b...']
MGET ~a ~c -> -ERR reply exceeds...
RANGE ~a ~z -> -ERR reply exceeds...
lua return redis.call('MGET', KEYS[1], KEYS[1], KEYS[1]) -> -ERR reply exceeds...
# A transaction loses further reads, and at twice the limit the long replies of writes.
SET ~d <1100d> -> +OK
MULTI -> +OK
GET ~d -> +QUEUED
GET ~d -> +QUEUED
GET ~d -> +QUEUED
GETEX ~d -> +QUEUED
GETEX ~d -> +QUEUED
GETSET ~d 1 -> +QUEUED
INCR ~d -> +QUEUED
EXEC -> ['d...' 'd...' -ERR reply exceeds... 'd...' 'd...' -ERR replies exceed... :2]
# So may a pipeline, as far as it is one batch.
raw GET ~a\r\nGET ~a\r\nGET ~a\r\nSTRLEN ~a\r\n -> 'a...'
 -> 'a...'
 -> 'a...'
 -> :990 | -ERR reply exceeds...
raw INCR ~d\r\nGET ~a\r\nGET ~a\r\nGET ~a\r\nSTRLEN ~a\r\nINCR ~d\r\n -> :3
 -> 'a...'
 -> 'a...'
 -> 'a...'
 -> :990 | -ERR reply exceeds...
 -> :4
MSET {3560}<1000k> 1 {3560}<1000l> 1 {3560}m 1 -> +OK
KEYS * -> -ERR reply exceeds...
CLUSTER GETKEYSINSLOT 0 10 -> -ERR reply exceeds...
SET ~<2001k> 1 -> +OK
SCAN 0 MATCH ~k* -> -ERR reply exceeds... | ['...' []])",

    R"(# reply_bytes of collections: a pop that is refused removes nothing
HSET ~h a <1000a> b <1000b> -> :2
HMGET ~h a -> ['a...']
HMGET ~h a b -> -ERR reply exceeds...
HGETALL ~h -> -ERR reply exceeds...
HRANDFIELD ~h 2 WITHVALUES -> -ERR reply exceeds...
HRANDFIELD ~h -300 -> -ERR reply exceeds...
HRANDFIELD ~h -400 -> -ERR reply exceeds...
RPUSH ~l <1000a> <1000b> c -> :3
LRANGE ~l 0 -1 -> -ERR reply exceeds...
SORT ~l ALPHA -> -ERR reply exceeds...
DUMP ~l -> -ERR reply exceeds...
LPOP ~l 2 -> -ERR reply exceeds...
RPOP ~l 2 -> ['c' 'b...']
RPUSH ~p <1..360:a> -> :360
LPOS ~p a COUNT 0 -> -ERR reply exceeds...
SADD ~s <1000a> <1000b> <1000c> -> :3
SMEMBERS ~s -> -ERR reply exceeds...
SRANDMEMBER ~s 2 -> -ERR reply exceeds...
SUNION ~s ~none -> -ERR reply exceeds...
SPOP ~s 2 -> -ERR reply exceeds...
SPOP ~s 3 -> -ERR reply exceeds...
SCARD ~s -> :3
ZADD ~z 1 <1000a> 2 <1000b> -> :2
ZRANGE ~z 0 -1 -> -ERR reply exceeds...
ZPOPMAX ~z 2 -> -ERR reply exceeds...
ZCARD ~z -> :2
# restored_bytes
RPUSH ~r a b c -> :3
DUMP ~r -> '=&'
RESTORE ~r 0 & REPLACE -> +OK
LSET ~r 0 aa -> +OK
DUMP ~r -> '=&'
RESTORE ~r 0 & REPLACE -> -ERR the unpacked value exceeds maximum allowed size of 99 bytes
LLEN ~r -> :3)",

    R"(# reply_bytes and delivery_bytes of streams: a full reply leaves the other entries for the next one
XADD ~x 1 f <700a> -> '1-0'
XADD ~x 2 f <700b> -> '2-0'
XADD ~x 3 f <700c> -> '3-0'
XRANGE ~x - + -> -ERR reply exceeds...
XREAD STREAMS ~x 0 -> -ERR reply exceeds...
XINFO STREAM ~x FULL -> -ERR reply exceeds...
XGROUP CREATE ~x g 0 -> +OK
XREADGROUP GROUP g ann STREAMS ~x > -> [['~x' [['1-0' ['f' 'a...a']]]]]
XREADGROUP GROUP g ann STREAMS ~x ~x > > -> [['~x' [['2-0' ['f' 'b...b']]]]]
XREADGROUP GROUP g ann STREAMS ~x 0 -> [['~x' [['1-0' ['f' 'a...a']]]]]
XCLAIM ~x g bob 0 1 2 -> [['1-0' ['f' 'a...a']]]
XPENDING ~x g -> [:2 '1-0' '2-0' [['ann' '1'] ['bob' '1']]]
XAUTOCLAIM ~x g bob 0 0 -> ['2-0' [['1-0' ['f' 'a...a']]] []]
XCLAIM ~x g <1000n> 0 1 2 JUSTID -> ['1-0' '2-0']
XPENDING ~x g - + 10 -> -ERR reply exceeds...
XINFO STREAM ~x FULL COUNT 1 -> -ERR reply exceeds...
# DUMP takes one word for each eight bytes of the limit.
XADD ~y 1 <1..125:f v> -> '1-0'
DUMP ~y -> '...'
XADD ~y 2 f v -> '2-0'
DUMP ~y -> -ERR reply exceeds...)",

    R"(# scan_items and scan_bytes
MSET <1..6:k# v> -> +OK
SCAN 0 COUNT 100 -> ['...' ['k?' 'k?' 'k?' 'k?']]
FLUSHALL -> +OK
# command_work, and 256 steps for each byte
HSET <1100a> <1100a> v z v -> :2
KEYS *<550a>b -> -ERR pattern exceeds...
SCAN 0 MATCH *<550a>b -> -ERR pattern exceeds...
HSCAN <1100a> 0 MATCH *<550a>b -> -ERR pattern exceeds...
FLUSHALL -> +OK
MSET <100a> v <100b> v -> +OK
SCAN 0 COUNT 100 -> ['...' ['a...a']] | ['...' ['b...b']]
SADD ~s <100..229:#> -> :130
SSCAN ~s 0 COUNT 100 -> ['...' ['???' '???' '???' '???']]
HSET ~h a <1100a> b <1100b> -> :2
HSCAN ~h 0 -> ['...' ['a' 'a...a']] | ['...' ['b' 'b...b']])",

    R"(# command_work and script_command_work: a refused command has no effect
SET ~a <2000a> -> +OK
BITOP OR ~to ~a ~a -> :2000
BITOP XOR ~to <1..30:~a> -> -ERR command exceeds maximum allowed work...
PFADD ~p <1..20:#> -> :1
PFCOUNT ~p ~p -> :20
PFMERGE ~q <1..20:~p> -> -ERR command exceeds maximum allowed work...
PFCOUNT <1..20:~p> -> -ERR command exceeds maximum allowed work...
SADD ~s <1..10:#> -> :10
SINTERCARD 2 ~s ~s -> :10
SUNIONSTORE ~to <1..10:~s> -> -ERR large keys are repeated too often...
SORT ~s STORE ~to -> -ERR command exceeds maximum allowed work...
SORT ~s BY ~<500w>* -> -ERR command exceeds maximum allowed work...
SORT ~s GET ~<500w>* -> -ERR command exceeds maximum allowed work...
RPUSH ~l <1..100:#> -> :100
SORT ~l LIMIT 0 1 -> -ERR command exceeds maximum allowed work...
GETRANGE ~to 0 1 -> 'aa'
EXISTS ~q -> :0
lua redis.call('APPEND', KEYS[1], 'b') for i = 1, 200 do redis.call('GET', KEYS[1]) end -> -ERR script exceeded its budget...
STRLEN ~a -> :2000)",

    R"(# a collection of 8 KiB, a quarter of the budget, may shrink but not grow
HSET ~h a <8192a> b 1 -> :2
HSET ~h c 1 -> -OOM the hash has...
HINCRBY ~h c 1 -> -OOM the hash has...
HSET ~h b 12 -> -OOM the hash has...
HSET ~h a 1 -> :0
HSET ~h c 1 -> :1
RPUSH ~l <8192a> -> :1
LPUSH ~l b -> -OOM the list has...
LINSERT ~l BEFORE <8192a> b -> -OOM the list has...
LSET ~l 0 <8193a> -> -OOM the list has...
RPUSH ~m b -> :1
LMOVE ~m ~l LEFT LEFT -> -OOM the list has...
LLEN ~m -> :1
SADD ~s b <8192a> -> :2
SADD ~s b -> :0
SADD ~s c -> -OOM the set has...
SADD ~t c -> :1
SMOVE ~t ~s c -> -OOM the set has...
SCARD ~t -> :1
SADD ~t <8192d> -> :1
SUNIONSTORE ~m ~s ~t -> -OOM the set has...
LLEN ~m -> :1
ZADD ~z 1 b 2 <8192a> -> :2
ZADD ~z 3 b -> :0
ZADD ~z 3 c -> -OOM the zset has...
XADD ~x 1 f <8192a> -> '1-0'
XADD ~x 2 f v -> -OOM the stream has...)",

    R"(# remembered_creations: after four, a key that is absent counts as changed
WATCH ~w -> +OK
@2 MSET <1..3:~a# v> -> +OK
MULTI -> +OK
EXEC -> []
WATCH ~w -> +OK
@2 MSET ~w v <1..4:~b# v> -> +OK
@2 DEL ~w -> :1
MULTI -> +OK
EXEC -> nil
WATCH ~w -> +OK
@2 MSET ~c v ~w v ~d v -> +OK
@2 DEL ~w -> :1
MULTI -> +OK
EXEC -> nil
# transaction_commands, which include the watched keys
WATCH <1..7:~k#> -> +OK
MULTI -> +OK
INCR ~n -> +QUEUED
INCR ~n -> -ERR transaction exceeds maximum allowed size of 8 commands...
EXEC -> -EXECABORT...
WATCH <1..9:~k#> -> -ERR transaction exceeds...
UNWATCH -> +OK
EXISTS ~n -> :0
# awaited_bytes
BLPOP <136k> 0.01 -> nil
BLPOP <137k> 0.01 -> -ERR the keys of a blocking command exceed...)",

    R"(# loaded_script_bytes and eval_script_bytes
SCRIPT FLUSH -> +OK
SCRIPT LOAD return\x201 -> '=&'
SCRIPT FLUSH -> +OK
EVAL return\x201 0 -> :1
EVAL return\x202 0 -> :2
EVALSHA & 0 -> :1
EVAL return\x203 0 -> :3
EVALSHA & 0 -> -NOSCRIPT...
SCRIPT LOAD return\x201 -> '&'
SCRIPT LOAD return\x202 -> '...'
SCRIPT LOAD return\x203 -> -ERR loaded scripts exceed 1040 bytes...
SCRIPT LOAD return\x201 -> '&'
EVAL return\x204--<600x> 0 -> :4
EVALSHA & 0 -> :1)",

    R"(# Older sessions, which expire first.
raw <1..9:SESSION OPEN\r\n> -> :...
 -> :...
 -> :...
 -> :...
 -> :...
 -> :...
 -> :...
 -> :...
 -> :...
# session_replies
SESSION OPEN -> :=&
SESSION RESUME & -> +OK
SESSION SEQ 1 -> +OK
INCR ~n -> :1
SESSION SEQ 2 -> +OK
SET ~a <1000a> -> +OK
SESSION SEQ 3 -> +OK
SET ~b <1001b> -> +OK
SESSION SEQ 4 -> +OK
INCR ~n -> :2
SESSION SEQ 5 -> +OK
INCR ~n -> -ERR session & holds too many replies...
SESSION SEQ 1 -> +OK
INCR ~n -> :1
# kept_reply_bytes
SESSION SEQ 5 ACK 1 -> +OK
GETDEL ~b -> 'b...'
SESSION SEQ 5 -> +OK
GETDEL ~b -> -EXPIRED the reply was too long to be kept...
SESSION SEQ 6 ACK 5 -> +OK
GETSET ~a <1000c> -> 'a...'
SESSION SEQ 6 -> +OK
GETSET ~a <1000c> -> 'a...'
SESSION SEQ 7 -> +OK
MULTI -> +OK
MGET ~a ~n ~n -> +QUEUED
DEL ~none -> +QUEUED
EXEC -> [['c...' '2' '2'] :0]
SESSION SEQ 7 -> +OK
MULTI -> +OK
MGET ~a ~n ~n -> +QUEUED
DEL ~none -> +QUEUED
EXEC -> -EXPIRED the reply was too long to be kept...
# session_bytes
SESSION SEQ 8 -> +OK
GETDEL ~a -> 'c...'
SESSION SEQ 9 -> +OK
INCR ~n -> -ERR session & holds too many replies...
SESSION SEQ 9 ACK 6 -> +OK
INCR ~n -> :3
# session_idle, with more sessions than one entry removes
sleep 6000
SESSION SEQ 9 -> +OK | -EXPIRED session & is unknown
INCR ~n -> -EXPIRED session & is unknown
@2 SESSION CLOSE & -> :0
@2 GET ~n -> '3')",

    R"(# subscription_bytes: each counts with twice its name and 256
@2 SUBSCRIBE c -> ['subscribe' 'c' :1]
@2 SUBSCRIBE <44d> -> -OOM the subscriptions of this node...
@2 SUBSCRIBE <43d> -> ['subscribe' 'd...' :2]
@2 UNSUBSCRIBE <43d> -> ['unsubscribe' 'd...' :1]
# published_bytes
lua for i = 1, 3 do redis.call('PUBLISH', 'c', string.rep(i, 300)) end -> nil
@2 -> ['message' 'c' '1...']
PUBLISH c last -> :1
@2 -> ['message' 'c' 'last']
# event_bytes
CONFIG SET notify-keyspace-events E$ -> +OK
@2 SUBSCRIBE __keyevent@0__:set -> ['subscribe' '...' :2]
MSET ~<200a> 1 ~dropped 1 -> +OK
@2 -> ['message' '...' '~a...']
SET ~next 1 -> +OK
@2 -> ['message' '...' '~next']
CONFIG SET notify-keyspace-events '' -> +OK
# subscriber_bytes
PUBLISH c <968m> -> :1
@2 -> ['message' 'c' 'm...']
PUBLISH c <969m> -> :1
@2 -> closed)",

    R"(# the bounds of the replication factor, in a cluster of one node
MNEME.COPIES 1 -> +OK
MNEME.COPIES 2 -> -REFUSED...
MNEME.DRAIN 1 -> -REFUSED...
MNEME.FORGET 1 -> -REFUSED...
MNEME.REMOVE 2 1 -> -REFUSED...)",

    R"(# backup_pin
SET ~a <5000a> -> +OK
sleep 3000
MNEME.BACKUP READ 0 0 1 -> -TRYAGAIN this connection has pinned no files
MNEME.BACKUP BEGIN 0 0 -> -TRYAGAIN this node belongs to another cluster
MNEME.BACKUP PIN 2 1000000 -> -TRYAGAIN the replica was removed from this node
MNEME.BACKUP PIN x 1 -> -ERR value is not an integer or out of range
MNEME.BACKUP PIN 2 1 -> '...'
MNEME.BACKUP READ 1000 0 1 -> -ERR value is not an integer or out of range
MNEME.BACKUP READ 0 1000000 0 -> -ERR value is not an integer or out of range
MNEME.BACKUP READ 0 0 1000000 -> -ERR value is not an integer or out of range
MNEME.BACKUP READ 0 0 1 -> '...'
sleep 2500
MNEME.BACKUP READ 0 0 1 -> -TRYAGAIN this connection has pinned no files)",
};

}  // namespace

std::span<const std::string_view> small_node_transcripts() { return kSmallNodeTranscripts; }

}  // namespace mneme::sim
