// The description of each command. grammar.h explains the notation, and words.cc has the words and the stored data.
#include <fmt/format.h>

#include <algorithm>

#include "core/base/check.h"
#include "sim/store/grammar/grammar.h"

namespace mneme::sim::grammar {

namespace {

constexpr std::string_view kDescriptions = R"text(
$any = (@string | @hash | @list | @set | @zset | @stream | @document)
$expiry = (EX <seconds> | PX <ms> | EXAT <unix_seconds> | PXAT <unix_ms>)
$condition = [NX | XX | GT | LT]
$pattern = { ('*' | '*?' | '*m' | <member> | '*[' <value> ']')... }
$signed_count = { [-] <count> }
$mode = [ASYNC | SYNC]
$switch = (ON | OFF)

APPEND,GETSET,SETNX (@string | @new) <value>
DELIFEQ @string <value>
CAS @string <value> <value>
DECR,INCR (@number | @new)
DECRBY,INCRBY (@number | @new) <integer>
INCRBYFLOAT (@number | @new) <float>
GET,GETDEL,STRLEN,MNEME.GETTYPED @string
GETEX @string [$expiry | PERSIST]
GETRANGE,SUBSTR @string <first> <last>
LCS @string @string [LEN | IDX [MINMATCHLEN <offset>] [WITHMATCHLEN]]
MGET @string...
MSET,MSETNX ((@string | @new) <value>)...
MSETEX # ((@string | @new) <value>)... [NX | XX] [$expiry | KEEPTTL]
PSETEX (@string | @new) <ms> <value>
SETEX (@string | @new) <seconds> <value>
SET (@string | @new) <value> [NX | XX | IFEQ <value>] [GET] [$expiry | KEEPTTL]
SETRANGE (@string | @new) <position> <value>
MNEME.SETNUM @string <integer>

$bits = (i64 | u8 | i5) <position>
BITCOUNT @string [<first> <last> [BYTE | BIT]]
BITFIELD (@string | @new) [(GET $bits | [OVERFLOW (WRAP | SAT | FAIL)] (SET | INCRBY) $bits <integer>)...]
BITFIELD_RO @string [(GET $bits)...]
BITOP ((AND | OR | XOR) @new @string... | NOT @new @string)
BITPOS @string (0 | 1) [<first> [<last> [BYTE | BIT]]]
GETBIT @string <position>
SETBIT (@string | @new) <position> (0 | 1)
PFADD (@sketch | @new) [<member>...]
PFCOUNT @sketch...
PFMERGE (@sketch | @new) [@sketch...]

$fields = FIELDS # <member>...
HDEL,HMGET @hash <member>...
HEXISTS,HGET,HSTRLEN @hash <member>
HEXPIRE @hash <seconds> $condition $fields
HPEXPIRE @hash <ms> $condition $fields
HEXPIREAT @hash <unix_seconds> $condition $fields
HPEXPIREAT @hash <unix_ms> $condition $fields
HEXPIRETIME,HPEXPIRETIME,HTTL,HPTTL,HPERSIST,HGETDEL @hash $fields
HGETALL,HKEYS,HLEN,HVALS @hash
HGETEX @hash [$expiry | PERSIST] $fields
HINCRBY @hash <member> <integer>
HINCRBYFLOAT @hash <member> <float>
HMSET (@hash | @new) (<member> <value>)...
HSET ((@hash | @new) (<member> <value>)... | @indexed (text | tag) <prose>)
HRANDFIELD @hash [$signed_count [WITHVALUES]]
HSCAN @hash 0 [MATCH $pattern] [COUNT <count>] [NOVALUES]
HSETEX (@hash | @new) [NX | XX] [FNX | FXX] [$expiry | KEEPTTL] FIELDS # (<member> <value>)...
HSETNX (@hash | @new) <member> <value>

$side = (LEFT | RIGHT)
BLMOVE @list (@list | @new) $side $side <wait_seconds>
BLMPOP <wait_seconds> # (@list | @new)... $side [COUNT <count>]
BLPOP,BRPOP (@list | @new)... <wait_seconds>
BRPOPLPUSH @list (@list | @new) <wait_seconds>
LINDEX @list <last>
LINSERT @list (BEFORE | AFTER) <member> <value>
LLEN @list
LMOVE @list (@list | @new) $side $side
LMPOP # @list... $side [COUNT <count>]
LPOP,RPOP @list [<count>]
LPOS @list <member> [RANK $signed_count] [COUNT <count>] [MAXLEN <count>]
LPUSH,RPUSH,LPUSHX,RPUSHX (@list | @new) <value>...
LRANGE,LTRIM @list <first> <last>
LREM @list (0 | $signed_count) <member>
LSET @list <first> <value>
RPOPLPUSH @list (@list | @new)

SADD (@set | @new) <member>...
SCARD,SMEMBERS @set
SDIFF,SINTER,SUNION @set...
SDIFFSTORE,SINTERSTORE,SUNIONSTORE @new @set...
SINTERCARD # @set... [LIMIT <count>]
SISMEMBER @set <member>
SMISMEMBER,SREM @set <member>...
SMOVE @set (@set | @new) <member>
SPOP @set [<count>]
SRANDMEMBER @set [$signed_count]
SSCAN @set 0 [MATCH $pattern] [COUNT <count>]

$limit = [LIMIT <offset> <count>]
$lex_min = (- | { '[' <member> })
$lex_max = (+ | { '(z' <member> })
$combined = # (@zset | @set)... [WEIGHTS <float>..=] [AGGREGATE (SUM | MIN | MAX)]
$range = (<first> <last> [REV] | <min> <max> BYSCORE $limit | <max> <min> BYSCORE REV $limit)
$lex_range = ($lex_min $lex_max BYLEX | $lex_max $lex_min BYLEX REV) $limit
BZMPOP <wait_seconds> # (@zset | @new)... (MIN | MAX) [COUNT <count>]
BZPOPMAX,BZPOPMIN (@zset | @new)... <wait_seconds>
ZADD (@zset | @new) [NX | [XX] [GT | LT]] [CH] ((<score> <member>)... | INCR <score> <member>)
ZCARD @zset
ZCOUNT,ZREMRANGEBYSCORE @zset <min> <max>
ZDIFF # @zset... [WITHSCORES]
ZDIFFSTORE @new # @zset...
ZINCRBY (@zset | @new) <float> <member>
ZINTER,ZUNION $combined [WITHSCORES]
ZINTERCARD # @zset... [LIMIT <count>]
ZINTERSTORE,ZUNIONSTORE @new $combined
ZLEXCOUNT,ZREMRANGEBYLEX @zset $lex_min $lex_max
ZMPOP # @zset... (MIN | MAX) [COUNT <count>]
ZMSCORE,ZREM @zset <member>...
ZPOPMAX,ZPOPMIN @zset [<count>]
ZRANDMEMBER @zset [$signed_count [WITHSCORES]]
ZRANGE @zset ($range [WITHSCORES] | $lex_range)
ZRANGEBYLEX @zset $lex_min $lex_max $limit
ZRANGEBYSCORE @zset <min> <max> [WITHSCORES] $limit
ZRANGESTORE @new @zset ($range | $lex_range)
ZRANK,ZREVRANK @zset <member> [WITHSCORE]
ZREMRANGEBYRANK @zset <first> <last>
ZREVRANGE @zset <first> <last> [WITHSCORES]
ZREVRANGEBYLEX @zset $lex_max $lex_min $limit
ZREVRANGEBYSCORE @zset <max> <min> [WITHSCORES] $limit
ZSCAN @zset 0 [MATCH $pattern] [COUNT <count>] [NOSCORES]
ZSCORE @zset <member>

$unit = (km | mi | m | ft)
$place = <degrees> <degrees>
$nearest = [COUNT <count> [ANY]] [ASC | DESC]
$details = [WITHCOORD] [WITHDIST] [WITHHASH]
$area = ((FROMMEMBER <member> | FROMLONLAT $place) (BYRADIUS <distance> | BYBOX <distance> <distance>) $unit
  | BYPOLYGON # ('-30' '-30' | 30 '-30' | $place)...)
GEOADD (@geo | @new) [NX | XX] [CH] ($place <member>)...
GEODIST @geo <member> <member> [$unit]
GEOHASH,GEOPOS @geo [<member>...]
GEORADIUS @geo $place <distance> $unit $nearest ($details | (STORE | STOREDIST) @new)
GEORADIUS_RO @geo $place <distance> $unit $nearest $details
GEORADIUSBYMEMBER @geo <member> <distance> $unit $nearest ($details | (STORE | STOREDIST) @new)
GEORADIUSBYMEMBER_RO @geo <member> <distance> $unit $nearest $details
GEOSEARCH @geo $area $nearest $details ! vertices
GEOSEARCHSTORE @new @geo $area $nearest [STOREDIST] ! vertices

$trim = ((MAXLEN <offset> | MINID <id>) | (MAXLEN '~' <offset> | MINID '~' <id>) [LIMIT <count>])
$waiting = [COUNT <count>] [BLOCK <wait_ms>]
XACK @stream group <id>...
XADD (@stream | @new) [NOMKSTREAM] [$trim] (* | 9-*) (<member> <value>)...
XAUTOCLAIM @stream group <consumer> 0 0 [COUNT <count>] [JUSTID]
XCLAIM @stream (group | unread) <consumer> 0 <id>... [IDLE <ms> | TIME <unix_ms>] [RETRYCOUNT <count>] [FORCE] [JUSTID]
  [LASTID <id>]
XDEL @stream <id>...
XGROUP/CREATE (@stream <name> (0 | '$') | @new <name> 0 MKSTREAM) [ENTRIESREAD <count>]
XGROUP/CREATECONSUMER @stream group <name>
XGROUP/DELCONSUMER @stream group <consumer>
XGROUP/DESTROY @stream (group | <name>)
XGROUP/SETID @stream group (<id> | '$') [ENTRIESREAD <count>]
XINFO/CONSUMERS @stream group
XINFO/GROUPS,XLEN @stream
XINFO/STREAM @stream [FULL [COUNT <count>]]
XPENDING @stream group [[IDLE (0 | <ms>)] <first_id> <last_id> <count> [<consumer>]]
XRANGE @stream <first_id> <last_id> [COUNT <count>]
XREAD $waiting STREAMS @stream... (0 | <id> | '$' | +)..=
XREADGROUP GROUP (group | unread) <consumer> $waiting [NOACK] STREAMS @stream... (0 | '>')..=
XREVRANGE @stream <last_id> <first_id> [COUNT <count>]
XSETID @stream 9-0 [ENTRIESADDED 1000000] [MAXDELETEDID 1-1]
XTRIM @stream $trim

$sorting = (@list | @set | @zset) [BY (nosort | <string_pattern> | <hash_pattern>)] $limit
  [(GET ('#' | <string_pattern> | <hash_pattern> | { <value> * }))...] [ASC | DESC] [ALPHA]
COPY $any (@new | @string) [DB <database>] [REPLACE]
DEL,UNLINK,EXISTS,TOUCH,WATCH ($any | @new)...
DUMP,EXPIRETIME,PEXPIRETIME,PERSIST,PTTL,TTL,TYPE,OBJECT/ENCODING,OBJECT/IDLETIME,OBJECT/REFCOUNT $any
OBJECT/FREQ $any ! LFU
EXPIRE $any <seconds> $condition
PEXPIRE $any <ms> $condition
EXPIREAT $any <unix_seconds> $condition
PEXPIREAT $any <unix_ms> $condition
MEMORY/USAGE $any [SAMPLES <count>]
MOVE $any <database>
RENAME,RENAMENX $any (@new | @string)
RESTORE,RESTORE-ASKING @new (0 | <ms>) (<string_payload> | <list_payload> | <set_payload>) [REPLACE] [ABSTTL]
  [IDLETIME <seconds> | FREQ 5]
SORT $sorting [STORE @new] ! converted
SORT_RO $sorting ! converted
KEYS $pattern
SCAN 0 [MATCH $pattern] [COUNT <count>] [TYPE (string | hash | ReJSON-RL)]
RANGE (<prefix> | <value>) ('' | <prefix>) [LIMIT <count>] [PREFIX]
DBSIZE,RANDOMKEY
FLUSHALL,FLUSHDB $mode
SWAPDB <first_database> <database> ! index
CLUSTER/COUNTKEYSINSLOT <slot>
CLUSTER/GETKEYSINSLOT <slot> <count>

$json = { ('1' | '"' <value> '"' | '[0' (',0' | ',[]' | ',"' <value> '"')... ']'
  | '{"a":[1]' (',"' <member> '":' ('1' | 'null' | '{}'))... '}' | '['... '1' ']'..=) }
$test = ('@.a' | '@==1' | '@[0]<$.n' | '@..*' | '@=="' <value> '"' | '@=~"' ('.' | 'a*' | '(a|b)')... '!"')
$step = ('.a' | '.s' | '.n' | '.o' | '[*]' | '..*' | '..a' | '[0' ',0'... ']' | '[0:' <count> ']' | '["' <member> '"]'
  | '[?(' $test [(('&&' | '||') '@==1')...] ')]')
$path = { '$' [$step...] }
JSON.ARRAPPEND @document $path $json...
JSON.ARRINDEX @document $path $json [<first> [<last>]]
JSON.ARRINSERT @document $path 0 $json...
JSON.ARRLEN,JSON.CLEAR,JSON.DEBUG/MEMORY,JSON.DEL,JSON.FORGET,JSON.OBJKEYS,JSON.OBJLEN,JSON.RESP,JSON.STRLEN,JSON.TYPE
  @document $path
JSON.ARRPOP @document $path [<last>]
JSON.ARRTRIM @document $path <first> <last>
JSON.GET @document [INDENT <value>] [NEWLINE <value>] [SPACE <value>] [$path... | '.a' | '.']
JSON.MERGE (@document $path | @new '$') $json ! wrong static path
JSON.MGET @document... $path
JSON.MSET ((@document $path | @new '$') $json)... ! wrong static path
JSON.NUMINCRBY,JSON.NUMMULTBY @document $path <float>
JSON.SET (@document $path | @new '$') $json [NX | XX] ! wrong static path
JSON.STRAPPEND @document $path { '"' <value> '"' }
JSON.TOGGLE @document $path

$vector = VECTOR (FLAT ## (TYPE FLOAT32 DIM <dimensions> DISTANCE_METRIC L2)
  | HNSW ## (TYPE (FLOAT32 | FLOAT64) DIM <dimensions> DISTANCE_METRIC (L2 | IP | COSINE) [M <neighbours>]))
$attribute = AS <name> ((TEXT [NOSTEM] [WEIGHT 2] | TAG [SEPARATOR ';'] [CASESENSITIVE] | NUMERIC) [SORTABLE [UNF]]
  | $vector)
$clause = ('common' | 'w1*' | <member> | '-w1' | '"w0 ' 'common '... '"' | '@tag:{m0' ('|' <member>)... '}'
  | '@n:[0 +inf]' | '('... 'common' ')'..=)
$query = (* | { $clause [(('|' | ' ') ('common' | 'w1*' | 'w' <nth>))...] })
$results = [NOCONTENT | RETURN ## (<member> [AS <name>])...] [SORTBY n [ASC | DESC]] $limit
FT.CREATE,MNEME.RESTORE/INDEX <name> ([ON HASH] PREFIX # <prefix>... [LANGUAGE german] [STOPWORDS # <member>...]
  SCHEMA (<member> $attribute)... | ON JSON PREFIX 1 document: SCHEMA ($path $attribute)...)
FT.SEARCH <index> ($query [VERBATIM] [NOSTOPWORDS] [WITHSCORES] [(FILTER n <min> <max>)...] [INKEYS # <value>...]
  [INFIELDS # text...] $results [DIALECT (1 | 2)]
  | { '*=>[KNN ' <count> ' @v $v]' } $results PARAMS ## (v <vector> [(<name> <value>)...]) DIALECT 2)
FT.DROPINDEX <index> [DD]
FT.INFO,MNEME.DROPINDEX <index>
FT._LIST

$lua = ('local t = {} ' | 'do local s = "' <value> '" end ' | 'string.rep("x", ' <position> ') '
  | 'redis.pcall("GET", KEYS[1] or "none") ' | 'cjson.decode(cjson.encode(ARGV)) ' | 'cmsgpack.unpack(cmsgpack.pack(ARGV)) '
  | 'redis.log(redis.LOG_DEBUG, ARGV[1] or "") ' | 'for i = 1, ' <count> ' do end ')
$script = { ('do ' $lua 'end ')... ('return ARGV' | 'return {KEYS, 1.5}' | 'return redis.status_reply(ARGV[1] or "")'
  | 'local t = {} for i = 1, ' <offset> ' do t[i] = ARGV end return t') }
$inputs = # [@string...] [<value>...]
EVAL,EVAL_RO $script $inputs
EVALSHA,EVALSHA_RO <digest> $inputs
FCALL,FCALL_RO stored $inputs
FUNCTION/DELETE (library | <name>) ! not found
FUNCTION/DUMP,FUNCTION/STATS
FUNCTION/FLUSH,SCRIPT/FLUSH $mode
FUNCTION/KILL,SCRIPT/KILL ! NOTBUSY
FUNCTION/LIST [LIBRARYNAME $pattern] [WITHCODE]
FUNCTION/LOAD [REPLACE] { '#!lua name=' <name> <newline>
  ('redis.register_function("' <name> '", function() return "' <value> '" end) ')... }
FUNCTION/RESTORE <libraries> [APPEND | REPLACE | FLUSH] ! already exists
SCRIPT/EXISTS (<digest> | <value>)...
SCRIPT/LOAD $script
SCRIPT/SHOW <digest>
MULTI,UNWATCH
EXEC,DISCARD ! without MULTI

PUBLISH <member> <value>
SPUBLISH @new <value>
SUBSCRIBE <member>...
PSUBSCRIBE (<member> | $pattern)...
SSUBSCRIBE @new...
UNSUBSCRIBE,PUNSUBSCRIBE,PUBSUB/NUMSUB,PUBSUB/SHARDNUMSUB [<member>...]
SUNSUBSCRIBE [@new...]
PUBSUB/CHANNELS,PUBSUB/SHARDCHANNELS [$pattern]
PUBSUB/NUMPAT

$filter = (ID { 9 <unique> }... | (TYPE pubsub | USER user | (NAME | LIB-NAME | ADDR | NOT-IP) <value> | MAXAGE <seconds>
  | SKIPME yes | NODES (ALL | THIS))...)
AUTH (user password | <name> <value>) ! WRONGPASS
HELLO [(2 | 3) [AUTH user password] [SETNAME <name>]]
CLIENT/CACHING (YES | NO) ! tracking
CLIENT/CAPA <value>...
CLIENT/GETNAME,CLIENT/GETREDIR,CLIENT/ID,CLIENT/INFO,CLIENT/TRACKINGINFO,CLIENT/UNPAUSE
CLIENT/KILL $filter
CLIENT/LIST [$filter]
CLIENT/NO-EVICT,CLIENT/NO-ORDER,CLIENT/NO-TOUCH $switch
CLIENT/PAUSE <wait_ms> [WRITE | ALL]
CLIENT/REPLY (ON | OFF | SKIP)
CLIENT/SETINFO (LIB-NAME | LIB-VER) <value>
CLIENT/SETNAME <name>
CLIENT/TRACKING (OFF | ON [BCAST [(PREFIX { <name> : })...] | OPTIN | OPTOUT] [NOLOOP])
CLIENT/UNBLOCK <count> [TIMEOUT | ERROR]
ECHO,CLUSTER/KEYSLOT <value>
PING [<value>]
SELECT <database>
QUIT,RESET,READONLY,READWRITE,MONITOR
ASKING ! cluster support disabled
WAIT <count> <wait_ms>
WAITAOF (0 | 1) <count> <wait_ms>
SESSION/OPEN
SESSION/CLOSE,SESSION/RESUME <count> ! session
SESSION/SEQ <count> [ACK <offset>] ! session ! SESSION

$rule = (on | { '~' $pattern } | { '%R~' <member> } | { '&' <member> } | { '>' <value> } | +@read | -get | +client
  | { '(+get ~' <member> ')' })
$command = (MSET (<member> <value>)... | GET <member>)
$log = (SLOW | LARGE-REQUEST | LARGE-REPLY)
ACL/CAT [read]
ACL/DELUSER (user | <name>)...
ACL/DRYRUN user $command
ACL/GENPASS [<dimensions>]
ACL/GETUSER (user | <name>)
ACL/LIST,ACL/USERS,ACL/WHOAMI
ACL/LOG [<count> | RESET]
ACL/SETUSER <name> [$rule...]
COMMAND,COMMAND/COUNT
COMMAND/DOCS,COMMAND/INFO [(client | get | <value>)...]
COMMAND/GETKEYS,COMMAND/GETKEYSANDFLAGS $command
COMMAND/LIST [FILTERBY (PATTERN $pattern | ACLCAT (read | <value>) | MODULE <value>)]
COMMANDLOG/GET <count> $log
COMMANDLOG/LEN,COMMANDLOG/RESET $log
CONFIG/GET $pattern...
CONFIG/SET (timeout <seconds> | availability-zone <value> | notify-keyspace-events { (K | E | A)... }
  | slowlog-max-len <count> | hz 10)... ! duplicate
CONFIG/REWRITE ! config
SHUTDOWN [NOSAVE | SAVE] ! SIGTERM
INFO [(everything | keyspace | <value>)...]
LATENCY/GRAPH (command | <value>) ! No samples
LATENCY/HISTORY (command | <value>)
LATENCY/HISTOGRAM,LATENCY/RESET [(set | command | <value>)...]
SLOWLOG/GET [<count>]
BGSAVE [SCHEDULE]
BGREWRITEAOF,SAVE,LASTSAVE,ROLE,TIME,CONFIG/RESETSTAT,LATENCY/DOCTOR,LATENCY/LATEST,SLOWLOG/LEN,SLOWLOG/RESET
MEMORY/MALLOC-STATS,MEMORY/STATS,MODULE/LIST
CLUSTER/INFO,CLUSTER/MYID,CLUSTER/NODES,CLUSTER/SHARDS,CLUSTER/SLOTS ! cluster support disabled
SENTINEL/CKQUORUM,SENTINEL/GET-MASTER-ADDR-BY-NAME,SENTINEL/MASTER (mymaster | <name>) ! No such master
SENTINEL/REPLICAS,SENTINEL/SENTINELS,SENTINEL/SLAVES (mymaster | <name>) ! No such master
SENTINEL/MASTERS,SENTINEL/MYID
ACL/HELP,CLIENT/HELP,CLUSTER/HELP,COMMAND/HELP,COMMANDLOG/HELP,CONFIG/HELP,FUNCTION/HELP,JSON.DEBUG/HELP,LATENCY/HELP
MEMORY/HELP,MODULE/HELP,OBJECT/HELP,PUBSUB/HELP,SCRIPT/HELP,SENTINEL/HELP,SESSION/HELP,SLOWLOG/HELP,XGROUP/HELP
XINFO/HELP,MNEME.BACKUP/HELP,MNEME.IMPORT/HELP,MNEME.RESHARD/HELP,MNEME.RESTORE/HELP

$stored = @new (0 0 <value> | 3 0 (<member> <value>)...)
MNEME.CENSUS,MNEME.MAP,MNEME.PLAN,MNEME.STATUS,MNEME.BACKUP/MAP,MNEME.IMPORT/STATE,MNEME.RESHARD/STATUS,MNEME.RESTORE/STATE
MNEME.ADD,MNEME.REMOVE,MNEME.TRANSFER <shard> <node> [DRYRUN] ! REFUSED ! node
MNEME.MOVE <shard> FROM <node> TO <node> [DRYRUN] ! REFUSED ! node
MNEME.SPLIT <shard> [AT <slot>] [DRYRUN] ! slot
MNEME.COPIES (1 | 3) [DRYRUN] ! REFUSED
MNEME.DRAIN <node> [STOP] [DRYRUN] ! REFUSED ! node
MNEME.FORGET <node> [DRYRUN] ! REFUSED ! node
MNEME.OPERATION <count> ! operation
MNEME.REBALANCE [FROM <node> [TO <node>]] ! node
MNEME.BACKUP/BEGIN <count> <slot> ! cluster
MNEME.BACKUP/DONE,MNEME.BACKUP/PAUSE,MNEME.RESHARD/SAMPLE <wait_ms>
MNEME.BACKUP/PIN <shard> <count>
MNEME.BACKUP/READ <offset> <position> <count> ! pin
MNEME.BACKUP/RESUME ! pause
MNEME.IMPORT/BEGIN 0
MNEME.IMPORT/END,MNEME.IMPORT/JOIN <offset> ! import
MNEME.RESHARD/ABORT ! reshard
MNEME.RESHARD/INDEXES 2
MNEME.RESHARD/BEGIN 2 ('' | { <name> : }) <seconds> [DRYRUN]
MNEME.RESTORE/ABORT,MNEME.RESTORE/BEGIN <count> <count> ! REFUSED
MNEME.RESTORE/END <count> ! REFUSED
MNEME.RESTORE/KEY (MISSING | REPLACE | MORE) $stored
MNEME.RESTORE/PUT <count> $stored ! REFUSED
)text";

}  // namespace

const std::vector<Description>& descriptions() {
  static const Result<std::vector<Description>> kAll = parse_descriptions(kDescriptions);
  if (!kAll) fmt::print(stderr, "{}\n", kAll.error().message);
  CHECK(kAll.has_value());
  return *kAll;
}

const Description& description_of(std::string_view name) {
  const auto found = std::ranges::find(descriptions(), name, &Description::name);
  CHECK(found != descriptions().end());
  return *found;
}

}  // namespace mneme::sim::grammar
