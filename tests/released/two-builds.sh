#!/usr/bin/env bash
# Syncs two builds of the command over loopback: two-builds.sh RELEASED NEW [FOLDER].
# Each build hosts an open and a closed space, and the other one joins them. Then release 0.1.0 passes tables on.
# Last, a space requires a feature that the release lacks. What the release stored of the tables is recorded in FOLDER.
set -euo pipefail
folder=$(mktemp -d)
trap 'kill $(jobs -p) 2> /dev/null; wait; rm -rf "$folder"' EXIT

expect() { [ "$1" = "$2" ] || { echo "$space: got '$1', expected '$2'" >&2 && exit 1; }; }

# Starts a node and waits for its first line, in the file $log.
serve() {
    log=$(mktemp "$folder/log-XXXXXX")
    "$@" serve --no-mdns --listen "/ip4/127.0.0.1/$transport" > "$log" &
    until [ -s "$log" ]; do kill -0 $! && sleep 0.05 || exit 1; done
}

# Release 0.1.0 does not list the texts of a document.
exported() { "$@" --json export "$space" | sed 's/"texts":\[[^]]*\],//g'; }

meet() {
    local host=("$1" --data "$folder/host-$3" --within 60) guest=("$2" --data "$folder/guest-$3" --within 60)
    "${host[@]}" new open
    "${host[@]}" new closed --closed
    serve "${host[@]}"
    serve "${guest[@]}"
    for space in open closed; do
        "${host[@]}" doc text $space/note body 'Written before.'
        "${guest[@]}" join "$("${host[@]}" ticket $space | tail -n 1)"
        "${guest[@]}" counter add $space/likes 3 --confirm 1
        "${host[@]}" counter add $space/likes 4 --confirm 1
        expect "$("${guest[@]}" counter get $space/likes)" 7
        expect "$(exported "${guest[@]}")" "$(exported "${host[@]}")"
    done
}

# New devices write tables, and reach each other only through the released one.
pass_tables() {
    local space=board old=("$1" --data "$folder/released") name address ticket
    new() { "$program" --data "$folder/$1" "${@:2}"; }
    sync_with_old() { new "$1" sync board "$address" --within 60; }
    root() { sed 's/.*"root":"\([^"]*\)".*/\1/'; }
    ticket=$(new ada new board)
    "${old[@]}" join "$ticket"
    for name in bo cy; do new $name join "$ticket"; done
    serve "${old[@]}"
    address=$(sed -n '1s/.*"addr":"\([^"]*\)".*/\1/p' "$log")

    new ada map put board/people ada '{"city":"Zürich"}'
    new ada table adopt board/people
    new ada table insert board/tasks t1 title=Ship done=false owner=ada cost=2.5 note=soon
    new ada table insert board/tasks t2 title=Paint due='{"$time":1798182000000}'
    new ada table insert board/tasks t3 title=Gone
    new ada table holds board/tasks owner board/people
    for name in ada bo; do sync_with_old $name; done
    new ada table patch board/tasks t1 done=true tags/red=true --unset note
    new ada table rm board/tasks t2
    new ada table rm board/tasks t3
    new bo table patch board/tasks t1 title='Ship today' tags/blue=true
    new bo table patch board/tasks t2 done=true
    for name in ada bo ada cy; do sync_with_old $name; done

    expect "$(new cy table get board/tasks t1)" \
        '{"cost":2.5,"done":true,"owner":"ada","tags":{"blue":true,"red":true},"title":"Ship today"}'
    expect "$(new cy table get board/tasks t2)" '{"done":true,"due":{"$time":1798182000000},"title":"Paint"}'
    expect "$(new cy export board)" "$(new ada export board)"
    # CI runs this script with two builds of today.
    local kind=kind-14
    if "$1" table --help &> /dev/null; then kind=table; fi
    expect "$("${old[@]}" ls board | grep ^tasks)" "tasks"$'\t'"$kind"$'\t2'
    "${old[@]}" verify
    "${old[@]}" backup "$folder/backup"
    "${old[@]}" verify "$folder/backup"
    new di restore "$folder/backup"
    for name in ada cy di; do
        expect "$(new $name --json spaces | root)" "$("${old[@]}" --json spaces | root)"
    done

    [ -n "$2" ] || return 0
    kill $! && wait $!
    mkdir -p "$2"
    new ada --json export board > "$2/export.json"
    "${old[@]}" --json spaces > "$2/spaces.json"
    rm -f "$folder/released/lock"
    cp -r "$folder/released" "$folder/backup" "$2"
}

# A required feature keeps all data from the first build, until the second one replaces it.
require_feature() {
    local space=$2 old=("$1" --data "$folder/behind-$2" --within 60) new=("$program" --data "$folder/ahead-$2" --within 60) address
    "${new[@]}" new $space ${3:-}
    serve "${new[@]}"
    address=$(sed -n '1s/.*"addr":"\([^"]*\)".*/\1/p' "$log")
    "${old[@]}" join "$("${new[@]}" ticket $space | tail -n 1)"
    "${old[@]}" sync $space "$address"
    "${new[@]}" require $space text 2> /dev/null
    "${new[@]}" counter add $space/likes 1
    "${old[@]}" counter add $space/likes 10
    if ! "$1" require --help &> /dev/null; then
        expect "$("${old[@]}" sync $space "$address" 2>&1 | grep -c Incompatible)" 1
        expect "$("${old[@]}" counter get $space/likes) $("${new[@]}" counter get $space/likes)" "10 1"
        expect "$("${new[@]}" status | grep -c '^warning: .* requires the feature `text`')" 1
    fi
    "$program" "${old[@]:1}" sync $space "$address"
    expect "$("$program" "${old[@]:1}" counter get $space/likes) $("${new[@]}" counter get $space/likes)" "11 11"
}

transport=tcp/0 meet "$1" "$2" 1 > /dev/null
transport=udp/0/quic-v1 meet "$2" "$1" 2 > /dev/null
echo "both builds sync open and closed spaces, as host and as guest"
transport=tcp/0 program=$2 pass_tables "$1" "${3:-}" > /dev/null
echo "the first build stores, proves, backs up and passes on tables"
transport=tcp/0 program=$2 require_feature "$1" open > /dev/null
transport=tcp/0 program=$2 require_feature "$1" closed --closed > /dev/null
echo "a device that lacks a required feature syncs after its update, and loses nothing"
