"""The load of the costly client of `script/torture --sick`: some commands of each type, on data of full size.

They change only keys with the tag of costly_commands.py, which makes requests of them. The grammar in
sim/store/grammar, and not this list, covers all commands.
"""

# A recipe is a command, or several with ";" between them if a repetition needs the others. In its words:
#
#   @name       a key that build() makes; see DATA. @new does not exist
#   $name       one of the long words of long_word()
#   %           the number of the command in its pipeline, transaction or script
#   [a b]       as often as the limits allow; # counts from 0, and N is the number of repetitions
#   {12 a b}    the same, 12 times
RECIPES = """
APPEND @new% $value
GETSET @string $value
MGET {80 @strings#}
MSET [@new%.# $word]
SETBIT @string % 1; SETBIT @string % 0
BITOP OR @new% {80 @strings#}
JSON.GET @document [$descendants]
JSON.SET @new% $root $array
HDEL @hash [#]
HGETALL @hash
HEXPIRE @hash 100000% FIELDS N [#]
LPOP @list 1000000000
LREM @list 0 absent
SINTERSTORE @new% @set @set
SUNIONSTORE @new% {12 @sets#}
ZADD @zset [% #]
ZUNION N [@zset] WITHSCORES
XAUTOCLAIM @stream group c% 0 0 COUNT 100000000
XRANGE @stream - +
COPY @zset @new%
DEL [@keys#]
DUMP @stream
RENAME @zset @new; RENAME @new @zset
SORT @list ALPHA STORE @new%
EVAL $sparse 1 @new
EVAL $greedy 1 @new
EVAL $long_reply 1 @new
PUBLISH channel $value
SUBSCRIBE [%.#]
COMMAND INFO [xgroup]
"""
