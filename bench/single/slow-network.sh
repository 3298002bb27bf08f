#!/usr/bin/env bash
# slow-network.sh COMMAND...: runs the command in a network namespace of its own, where TCP over loopback takes
# DELAY_US (500) microseconds in each direction. Requires root, gcc and iproute2.
set -euo pipefail
[ "${1-}" = --inside ] || exec unshare --net bash "$0" --inside "$@"
shift

work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null; rm -rf "$work"' EXIT
gcc -O1 -o "$work/delay-packets" "$(dirname "$0")/delay-packets.c"

ip link set lo up
ip tuntap add slow mode tun
ip link set slow mtu 16000 txqueuelen 5000 up
"$work/delay-packets" slow "${DELAY_US:-500}" &

# The device must carry loopback addresses, and packets that this host has sent.
for device in all slow; do
  echo 1 >"/proc/sys/net/ipv4/conf/$device/route_localnet"
  echo 1 >"/proc/sys/net/ipv4/conf/$device/accept_local"
  echo 0 >"/proc/sys/net/ipv4/conf/$device/rp_filter"
done

# Outgoing TCP takes the device. Only what comes back from it reaches the local table.
ip route add 127.0.0.1 dev slow src 127.0.0.1 table 7
ip rule add pref 10 iif lo ipproto tcp lookup 7
ip rule add pref 20 lookup local
ip rule del pref 0

"$@"
