//! At least two examples of each command, for its help and its manual page. A test parses every line.

/// The help of a command shows the lines that start with its name. `#` starts a comment.
pub(super) const EXAMPLES: &str = r#"
init                                        # prints the id of this device
init --data ./here                          # in another data directory
protect                                     # reads the passphrase from standard input
protect --off
new board
new board --json
new board --closed                          # only for devices that you invite
join rejoin:aeba...
join rejoin:aeba... --as work               # under another name on this device
join rejoin:aeba... --wait                  # returns when the data has arrived
spaces
spaces --json
leave board
leave work --tell /ip4/192.168.1.7/tcp/7000 # the other members stop listing this device
forget board board                          # fails if changes are only on this device
forget board board --even-so
ticket board
ticket board --json
ticket board --role read --expires 1h       # admits one device to a closed space
ticket board --qr                           # for a phone
members board
members board --json
quota board 'Bo phone' 100MB
quota board 'Bo phone'                      # removes the quota
revoke board 'Bo phone'
revoke board 5f3a09c2 --as-of 2h            # also reverts its last two hours
adopt board 'Bo phone'
adopt board 5f3a09c2 --preview
rename board localhost 'Bo phone'
rename board 5f3a09c2 Bo
invitations board
invitations board --cancel 9c41d07e
merge notes board --preview
merge notes board
purge board
purge board --json
ls board
ls board --json
token board
token board --json
forget-once board --days 30
forget-once board --days 365
undo board --keep 100                       # turns the undo history on
undo board
redo board
redo board --json
here board --set '{"name":"Ada"}'
here board
serve
serve --listen /ip4/0.0.0.0/tcp/7000/ws     # a fixed port for browsers
serve --connections 500                     # at most 500 connected devices
serve --metrics --log json                  # for Prometheus and a log collector
serve --http                                # for curl and backends
access add cron --space board --may write --expires 90d
access add backend --all-spaces --may admin --rate 5000
access add worker --claims jobs/ --may write
access ls
access ls --json
access rm cron
access rm backend --json
fleet begin --name hub1 --zone east
fleet begin --copies 2 --address /dns4/hub1.example.org/tcp/7000
fleet invite
fleet invite --json
fleet add rejoin:agbq... --name hub2 --zone west
fleet add rejoin:agbq... --weight 8         # twice the usual share
fleet change hub2 --weight 6
fleet change --http 10.0.0.7:8080           # this hub
fleet drain hub2
fleet drain 5f3a09c2
fleet resume hub2
fleet resume 5f3a09c2
fleet remove hub2
fleet remove 5f3a09c2
fleet copies
fleet copies 3
fleet where board
fleet where rejoin:aeba...                  # on a hub that lacks the space
fleet status
fleet status --json
fleet admit board /ip4/192.168.1.7/tcp/7000
fleet admit board /ip4/192.168.1.7/tcp/7000 --role admin
counter add board/likes
counter add board/likes 5 --once order-17   # a retry does not count again
counter get board/likes
counter get board/likes --json
bounded add board/stock 10
bounded add board/stock --confirm 1         # waits until another device has it
bounded take board/stock
bounded take board/stock 3
bounded give board/stock 1c6be935 2
bounded give board/stock 1c6be935-a705-834b-87f0-2b308496e8ae 2
bounded get board/stock
bounded get board/stock --json              # with the share of this device
bounded rights board/stock
bounded rights board/stock --json
set add board/tags red
set add board/online ada --ttl 60           # expires after a minute
set rm board/tags red
set rm board/tags '{"n":1}'
set has board/tags red
set has board/tags 7
set ls board/tags
set ls board/tags --json
table insert board/tasks t1 title=Ship done=false
table insert board/tasks t2 '{"title":"Paint","due":20}'
table replace board/tasks t2 title=Paint  # drops `due`
table replace board/tasks t2 '{"title":"Paint","due":20}'
table get board/tasks t1
table get board/tasks t1 --json
table patch board/tasks t1 done=true
table patch board/tasks t1 tags/red=true --unset due
table patch board/tasks t1 zip=8001 --text  # the text "8001", not a number
table upsert board/people ada city=Bern
table upsert board/people ada '{"city":"Bern"}' --confirm 1
table rm board/tasks t1
table rm board/tasks t1 --confirm 1
table ls board/tasks
table ls board/tasks --json
table query board/tasks --where owner=ada --where 'due<=20' --sort due,-priority
table query board/tasks --where title^=Sh --limit 50
table query board/tasks --where done=false --count
table index board/tasks owner,due,-priority
table index board/tasks owner,due,-priority --drop
table holds board/tasks owner board/people
table holds board/tasks                     # lists the rules
table missing board/tasks owner board/people
table missing board/tasks owner board/people --json
table duplicates board/people email
table duplicates board/people email --json
table adopt board/tasks                     # the map at the same path
table adopt board/tasks --from board/todo
table recover board/tasks t1
table recover board/tasks t1 --confirm 1
map put board/tasks t1 '{"title":"Ship"}'
map put board/codes ada 4711 --ttl 300      # expires after five minutes
map get board/tasks t1
map get board/tasks t1 --json
map conflicts board/tasks t1
map conflicts board/tasks t1 --json
map rm board/tasks t1
map rm board/tasks t1 --confirm 1
map get board/tasks t1 --read-from 1        # first syncs with another device
map ls board/tasks
map ls board/tasks --json
register put board/title 'Our board'
register put board/limit 12
register get board/title
register get board/title --json
register conflicts board/title
register conflicts board/title --json
fenced put board/report 7 'all is well'     # 7 is the token of a claim
fenced put board/report 7 '{"open":3}'
fenced get board/report
fenced get board/report --json              # with its token
claim take names/ada --holder user-17       # until it is released
claim take locks/backup --ttl 30s --at /dns4/a.example.org/tcp/7000/p2p/12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN
claim renew locks/backup 7 --ttl 30s
claim renew locks/backup 7 --ttl 1h --holder night-job
claim release names/ada --holder user-17
claim release names/ada --force             # on a hub, for a holder that is gone
claim get names/ada
claim get locks/backup --json
claim lead reports
claim lead reports --ttl 30s --json
agree status
agree status --json
agree add /dns4/d.example.org/tcp/7000/p2p/12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN
agree add /ip4/10.0.0.4/tcp/7000/p2p/12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN --json
agree remove 12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN
agree remove 12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN --json
agree allow 12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN
agree allow --anyone                        # for hubs in a private network
agree deny 12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN
agree deny --anyone
agree skip 1000000
agree skip 1000000 --json
list push board/steps build
list push board/steps '{"do":"ship"}'
list insert board/steps 0 plan
list insert board/steps 2 test
list set board/steps 0 think
list set board/steps 1 '{"do":"build"}'
list mv board/steps 2 0
list mv board/steps 0 1
list rm board/steps 0
list rm board/steps 1 --confirm 1
list ls board/steps
list ls board/steps --json                  # with the id of each item
log append board/history begun
log append board/history '{"done":"t1"}'
log ls board/history --last 20
log ls board/history --json                 # with the position of each entry
log trim board/history --keep 1000
log trim board/history --keep 0
queue push board/mails '{"to":"bo"}'        # works offline too
queue push board/codes 4711 --ttl 300 --priority 5
queue ls board/mails
queue ls board/mails --dead                 # jobs that failed permanently, and why
queue take board/mails --json               # prints it with its id
queue take board/mails --lease 3600
queue done board/mails 7f0000019b32a1f4c01c6be935a705834b87f02b308496e8ae0000000000000001
queue done board/mails 7f0000019b32a1f4c01c6be935a705834b87f02b308496e8ae0000000000000002 --confirm 1
queue fail board/mails 7f0000019b32a1f4c01c6be935a705834b87f02b308496e8ae0000000000000001 'no route'
queue fail board/mails 7f0000019b32a1f4c01c6be935a705834b87f02b308496e8ae0000000000000001 --for-good
queue retry board/mails 7f0000019b32a1f4c01c6be935a705834b87f02b308496e8ae0000000000000001
queue retry board/mails 7f0000019b32a1f4c01c6be935a705834b87f02b308496e8ae0000000000000001 --json
text get board/note
text get board/note 4..9
text get board/note --format markdown
text len board/note
text len board/note --unit bytes
text set board/note 'We build.'
text set board/note --file note.txt         # writes only the difference
text insert board/note 3 'will '
text insert board/note end ' Soon.'
text delete board/note 3..8
text delete board/note 9.. --unit utf16
text replace board/note 3..8 ship
text replace board/note ..2 You
text mark board/note 3..8 bold
text mark board/note 0..2 link https://example.org
text unmark board/note 3..8 bold
text unmark board/note .. link
text from-doc board/note board/plan body
text from-doc board/note archive/plan steps/0/notes
text to-doc board/note board/plan body
text to-doc board/note archive/plan drafts/first
doc get board/plan
doc get board/plan steps/0
doc set board/plan owner/name Ada
doc set board/plan done false
doc insert board/plan steps 0 think
doc insert board/plan steps 1 '{"do":"build"}'
doc push board/plan steps ship
doc push board/plan steps 7
doc splice board/plan body 0 2 You
doc splice board/plan body 8 5              # deletes five characters
doc text board/plan body 'We build.'
doc text board/plan body 'We ship.'         # writes only the difference
doc rm board/plan owner
doc rm board/plan steps/0
doc history board/plan
doc history board/plan --json
doc compact board/plan
doc compact board/plan --json
import board/cities cities.json
import board/cities cities.csv --key name
import board/tasks tasks.csv --kind table --key id
import board board.json                     # what `export board` wrote
import board/cities -                       # from standard input
export board
export board/cities --json
export board/tasks --csv
batch board acts.jsonl
batch board --once import-7                 # from standard input, once
watch board
watch board/tasks --json
query board/tasks --by due --to '"2026-12-24"' --limit 20
query board/tasks --by owner --by due --equal ada
feed board --since yesterday
feed board/tasks --since 1207.5a3f09c2d4e1b768
sync board                                  # with the device that made the ticket
sync board /ip4/192.168.1.7/tcp/7000
sync board /ip4/192.168.1.7/tcp/7000 --json # bytes, rows and round trips
status
status --json
doctor
doctor --json
peers
peers --json
explain board/tasks t1                      # why it has this value
explain board/title --peer cdefgh           # and whether that peer has it
diff 12D3..cdefgh
diff cdefgh --json
voters board
voters board 12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN
require board table
require board table --off
services board printer
services board printer --json
verify
verify board.backup
backup all.backup                           # every space
backup board board-2026-12-24.backup
restore board.backup
restore board.backup --into-space           # deleted rows, for all devices
restore all.backup board --as old
salvage quarantine/1f0c-1.redb
salvage quarantine/1f0c-1.redb --alone
lost board
lost board --forget
record board                                # add `> board.flight` to save it
record board --json
demo
demo --seconds 30 --seed 7
commands
commands --color never
completions bash                            # save as ~/.local/share/bash-completion/completions/rejoin
completions zsh                             # save as _rejoin in a folder of $fpath
man
man ~/.local/share/man/man1
"#;
