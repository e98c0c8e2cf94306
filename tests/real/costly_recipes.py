"""The costliest arguments for each row of the command table. costly_commands.py makes requests of them."""

# A recipe is a command, or several with ";" between them if a repetition needs the others. In its words:
#
#   @name       a key that build() makes; see DATA. @new does not exist
#   $name       one of the long words of long_word()
#   %           the number of the command in its pipeline, transaction or script
#   [a b]       as often as the limits allow; # counts from 0, and N is the number of repetitions
#   {12 a b}    the same, 12 times
#   ! text      ends the recipe: an error that contains the text is a right reply
RECIPES = """
APPEND @almost x
APPEND @new% $value
DECR @string ! not an integer
DECRBY @string 1 ! not an integer
DELIFEQ @string $value
GET @string
GETDEL @string
GETEX @string EX 100000%
GETRANGE @string 1 -1
GETSET @string $value
INCR @string ! not an integer
INCRBY @string 1 ! not an integer
INCRBYFLOAT @string 1 ! not a valid float
LCS @short @reversed IDX WITHMATCHLEN
LCS @string @string
MGET [@string]
MGET {80 @strings#}
MGET [@keys#]
MSET [@new%.# $word]
MSETEX 2 @new%.1 $half @new%.2 $half EX 100000
MSETNX [@new%.# $word]
PSETEX @new% 100000000 $value
SET @string $value GET
SETEX @new% 100000 $value
SETNX @new% $value
SETRANGE @string 1 %
SETRANGE @new% 8388607 x
STRLEN @string
SUBSTR @string 1 -1
CAS @string $half $half
MNEME.GETTYPED @string
MNEME.SETNUM @string 1
MNEME.RESTORE PUT 1 @new% 0 0 $value ! attempt
MNEME.RESTORE KEY REPLACE @new% 0 0 $value

BITCOUNT @string 1 -1 BIT
BITFIELD @string [INCRBY i64 # 1]
BITFIELD @new% SET u8 67108856 1
BITFIELD_RO @string [GET i64 #]
BITOP XOR @new% [@string]
BITOP OR @new% {80 @strings#}
BITPOS @zeros 1
GETBIT @string 67108863
SETBIT @string % 1; SETBIT @string % 0
SETBIT @new% 67108863 1
GEOADD @new% [1 2 #]
GEODIST @zset 1 2
GEOHASH @zset [#]
GEOPOS @zset [#]
GEORADIUS @zset 0 0 30000 km ASC STOREDIST @new%
GEORADIUS_RO @zset 0 0 30000 km ASC WITHCOORD WITHDIST
GEORADIUSBYMEMBER @zset 1 30000 km DESC STORE @new%
GEORADIUSBYMEMBER_RO @zset 1 30000 km COUNT 1
GEOSEARCH @zset BYPOLYGON 3000 {1000 -180 -85 180 85 -180 85}
GEOSEARCHSTORE @new% @zset FROMLONLAT 0 0 BYBOX 50000 50000 km ASC
PFADD @new% [%.#]
PFCOUNT [@counter]
PFMERGE @new% [@counter]

JSON.ARRAPPEND @document $all [#]
JSON.ARRINDEX @document $root 0.5
JSON.ARRINSERT @document $root 0 [#]
JSON.ARRLEN @document $descendants
JSON.ARRPOP @document $descendants 0
JSON.ARRTRIM @document $descendants 1 -1
JSON.CLEAR @document $descendants
JSON.DEBUG MEMORY @document $descendants
JSON.DEL @document $filter
JSON.FORGET @document $descendants
JSON.GET @document [$descendants]
JSON.GET @nested $squared
JSON.MERGE @document $all $object
JSON.MGET [@document] $root
JSON.MSET [@new%.# $root $object]
JSON.NUMINCRBY @document $descendants %
JSON.NUMMULTBY @document $descendants 1.0
JSON.OBJKEYS @document $descendants
JSON.OBJLEN @nested $squared
JSON.RESP @document $descendants
JSON.SET @new% $root $array
JSON.SET @document $all $array
JSON.STRAPPEND @document $descendants $text
JSON.STRLEN @document $descendants
JSON.TOGGLE @document $descendants
JSON.TYPE @nested $squared

HDEL @hash [#]
HEXISTS @hash 1
HEXPIRE @hash 100000% FIELDS N [#]
HEXPIRE @wide_hash 100000% FIELDS N [0]
HEXPIREAT @hash 1 FIELDS N [#]
HEXPIRETIME @hash FIELDS N [#]
HGET @wide_hash 0
HGETALL @hash
HGETDEL @hash FIELDS N [#]
HGETEX @wide_hash EX 100000% FIELDS N [0]
HINCRBY @hash 1 1
HINCRBY @packed_hash 1 1
HINCRBYFLOAT @wide_hash 0 1 ! not a float
HKEYS @hash
HLEN @hash
HMGET @wide_hash [0]
HMGET @hash [#]
HMSET @hash [# %]
HPERSIST @hash FIELDS N [#]
HPEXPIRE @hash 1 FIELDS N [#]
HPEXPIREAT @packed_hash 400000000000% FIELDS N [1]
HPEXPIRETIME @wide_hash FIELDS N [0]
HPTTL @hash FIELDS N [#]
HRANDFIELD @hash -1000000000 WITHVALUES
HRANDFIELD @wide_hash -1000000 WITHVALUES
HRANDFIELD @hash 500000
HSCAN @hash 0 COUNT 1000000000 MATCH $pattern
HSCAN @wide_hash 0 MATCH $pattern
HSET @new% [# $word]
HSET @wide_hash 0 $value
HSETEX @new% EX 100000 FIELDS N [# $word]
HSETNX @new% 0 $value
HSTRLEN @wide_hash 0
HTTL @hash FIELDS N [#]
HVALS @hash

BLMOVE @wide_list @wide_list LEFT RIGHT 0.001
BLMPOP 0.001 1 @list LEFT COUNT 1000000000
BLPOP {2000 @new#} @wide_list 0.001
BRPOP {2000 @new#} @wide_list 0.001
BRPOPLPUSH @wide_list @wide_list 0.001
LINDEX @wide_list 0
LINSERT @list BEFORE absent x
LLEN @list
LMOVE @wide_list @wide_list LEFT RIGHT
LMPOP N [@list] LEFT COUNT 1000000000
LPOP @list 1000000000
LPOS @list absent
LPOS @list x COUNT 0
LPUSH @new% [#]
LPUSHX @wide_list [#]
LRANGE @list 0 -1
LREM @list 0 x
LREM @list 0 absent
LSET @wide_list 0 $value
LTRIM @list 0 0
RPOP @list 1000000000
RPOPLPUSH @wide_list @wide_list
RPUSH @new% [#]
RPUSHX @wide_list [#]

SADD @new% [#]
SCARD @set
SDIFF @set [@wide_set]
SDIFF {12 @sets#}
SDIFFSTORE @new% @set @wide_set
SDIFFSTORE @new% {12 @sets#}
SINTER [@set]
SINTER {12 @sets#}
SINTERCARD N [@set]
SINTERSTORE @new% @set @set
SINTERSTORE @new% {12 @sets#}
SISMEMBER @set 1
SMEMBERS @set
SMISMEMBER @set [#]
SMOVE @set @new% %
SPOP @set 500000
SRANDMEMBER @set -1000000000
SRANDMEMBER @wide_set -1000000
SRANDMEMBER @set 500000
SREM @set [#]
SSCAN @set 0 COUNT 1000000000 MATCH $pattern
SSCAN @wide_set 0 MATCH $pattern
SUNION [@set]
SUNION {8 @set}
SUNION [@packed_set]
SUNION {12 @sets#}
SUNIONSTORE @new% @set
SUNIONSTORE @new% {12 @sets#}

BZMPOP 0.001 1 @zset MIN COUNT 1000000000
BZPOPMAX {2000 @new#} @zset 0.001
BZPOPMIN {2000 @new#} @zset 0.001
ZADD @zset [% #]
ZADD @new% [# #]
ZCARD @zset
ZCOUNT @zset -inf +inf
ZDIFF N [@zset] WITHSCORES
ZDIFF 12 {12 @sets#}
ZDIFFSTORE @new% 2 @zset @wide_zset
ZINCRBY @wide_zset 1 $name
ZINTER N [@zset] WITHSCORES
ZINTERCARD N [@zset]
ZINTERSTORE @new% 2 @zset @zset
ZINTERSTORE @new% 12 {12 @sets#}
ZLEXCOUNT @zset - +
ZMPOP N [@zset] MAX COUNT 1000000000
ZMSCORE @zset [#]
ZPOPMAX @zset 1000000000
ZPOPMIN @zset 1000000000
ZRANDMEMBER @zset -1000000000 WITHSCORES
ZRANDMEMBER @wide_zset -1000000
ZRANGE @zset 0 -1 WITHSCORES
ZRANGEBYLEX @zset - +
ZRANGEBYSCORE @zset -inf +inf WITHSCORES
ZRANGESTORE @new% @zset 0 -1
ZRANK @zset 1
ZREM @zset [#]
ZREMRANGEBYLEX @zset - +
ZREMRANGEBYRANK @zset 1 -1
ZREMRANGEBYSCORE @zset -inf +inf
ZREVRANGE @zset 0 -1 WITHSCORES
ZREVRANGEBYLEX @zset + -
ZREVRANGEBYSCORE @zset +inf -inf WITHSCORES
ZREVRANK @zset 1
ZSCAN @zset 0 COUNT 1000000000 MATCH $pattern
ZSCORE @zset 1
ZUNION N [@zset] WITHSCORES
ZUNION 8 {8 @zset} WITHSCORES
ZUNION 12 {12 @sets#}
ZUNIONSTORE @new% 1 @zset
ZUNIONSTORE @new% 12 {12 @sets#}

XACK @stream group [1-#]
XADD @new% * [# $word]
XADD @stream MAXLEN 1 * f v
XAUTOCLAIM @stream group c% 0 0 COUNT 100000000
XCLAIM @stream group c% 0 [1-#] FORCE
XCLAIM @wide_stream group c% 0 [1-0] FORCE
XDEL @stream [1-#]
XGROUP CREATE @wide_stream g% 0
XGROUP CREATECONSUMER @stream group c%
XGROUP DELCONSUMER @stream group consumer
XGROUP DESTROY @stream group
XGROUP SETID @stream group 0
XINFO CONSUMERS @stream group
XINFO GROUPS @stream
XINFO STREAM @stream FULL COUNT 0
XINFO STREAM @wide_stream
XLEN @stream
XPENDING @stream group - + 1000000000
XPENDING @stream group IDLE 1000000000 - + 1
XRANGE @stream - +
XREAD STREAMS {30000 @wide_stream} {30000 0}
XREAD STREAMS @stream 0
XREADGROUP GROUP group consumer STREAMS @stream 0
XREADGROUP GROUP g% c STREAMS @stream >; XGROUP CREATE @stream g%0 0 ! NOGROUP
XREVRANGE @stream + -
XSETID @stream 2-%
XTRIM @stream MAXLEN 0

COPY @string @new%
COPY @zset @new%
COPY @hash @new REPLACE
DEL {80 @strings#}
DEL {12 @sets#}
DEL [@keys#]
DUMP @string
DUMP @zset
DUMP @stream
EXISTS {12 @sets#}
EXISTS [@keys#]
EXPIRE @string 100000%
EXPIREAT @string 400000000%
EXPIRETIME @zset
KEYS $pattern
KEYS *
MOVE @zset 1
OBJECT ENCODING @zset
OBJECT FREQ @zset ! LFU
OBJECT IDLETIME @zset
OBJECT REFCOUNT @zset
PERSIST @string; EXPIRE @string 100000
PEXPIRE @string 100000000%
PEXPIREAT @string 400000000000%
PEXPIRETIME @zset
PTTL @zset
RANDOMKEY
RENAME @zset @new; RENAME @new @zset
RENAME @string @new; RENAME @new @string
RENAMENX @zset @new; RENAMENX @new @zset
RESTORE @new% 0 $payload
RESTORE-ASKING @new% 0 $payload
SCAN 0 COUNT 1000000000 MATCH $pattern
SORT @list ALPHA STORE @new%
SORT @set BY @keys* GET @keys*
SORT @numbers BY @keys* GET @keys*
SORT @packed_set BY nosort [GET @strings*] STORE @new%
SORT_RO @set
SORT_RO @packed_set BY @strings* ALPHA GET @strings*
TOUCH {12 @sets#}
TTL @zset
TYPE @zset
UNLINK {12 @sets#}
WATCH [@keys#] ! inside MULTI
MEMORY USAGE @zset SAMPLES 0
RANGE @ @ PREFIX
DBSIZE
FLUSHALL
FLUSHDB
SWAPDB 0 1
CLUSTER COUNTKEYSINSLOT $slot
CLUSTER GETKEYSINSLOT $slot 1000000000

EVAL $endless 1 @new
EVAL $sparse 1 @new
EVAL $greedy 1 @new
EVAL $long_reply 1 @new
EVAL $long_source 1 @new
EVAL $reads_all 1 @keys
EVAL_RO $reads_all 1 @strings
EVAL_RO $reads_all 1 @sets
EVALSHA $digest N [@keys#] ! NOSCRIPT
EVALSHA_RO $digest N [@keys#] ! NOSCRIPT
FCALL none N [@keys#] ! not found
FCALL_RO none N [@keys#] ! not found
SCRIPT EXISTS [$digest]
SCRIPT LOAD $long_source

PUBLISH channel $value
SPUBLISH @new $value
SUBSCRIBE [%.#]
SSUBSCRIBE [@new%.#]
SUNSUBSCRIBE [@new%.#]
PSUBSCRIBE [*%.#*]
PUBSUB CHANNELS $pattern
PUBSUB NUMSUB [#]

COMMAND
COMMAND DOCS
COMMAND DOCS [client]
COMMAND GETKEYS MSET [# #]
COMMAND GETKEYSANDFLAGS MSET [# #]
COMMAND INFO [xgroup]
COMMAND LIST FILTERBY PATTERN $long_pattern
CLIENT PAUSE 1
CONFIG GET [*]
CONFIG GET $long_pattern
INFO [everything]
LATENCY HISTOGRAM [get]
ACL CAT read
ACL SETUSER u% {1000 ~#*}
"""
