#!/usr/bin/env bash
# Syncs two builds of the command over loopback: two-builds.sh COMMAND COMMAND.
# Each build hosts an open and a closed space, and the other one joins them.
set -euo pipefail
folder=$(mktemp -d)
trap 'kill $(jobs -p) 2> /dev/null; wait; rm -rf "$folder"' EXIT

expect() { [ "$1" = "$2" ] || { echo "$space: got '$1', expected '$2'" >&2 && exit 1; }; }

# Starts a node and waits for its first line.
serve() {
    local log
    log=$(mktemp "$folder/log-XXXXXX")
    "$@" serve --no-mdns --listen "/ip4/127.0.0.1/$transport" > "$log" &
    until [ -s "$log" ]; do kill -0 $! && sleep 0.05 || exit 1; done
}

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
        expect "$("${guest[@]}" export $space)" "$("${host[@]}" export $space)"
    done
}

transport=tcp/0 meet "$1" "$2" 1 > /dev/null
transport=udp/0/quic-v1 meet "$2" "$1" 2 > /dev/null
echo "both builds sync open and closed spaces, as host and as guest"
