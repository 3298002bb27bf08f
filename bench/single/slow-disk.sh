#!/usr/bin/env bash
# slow-disk.sh COMMAND...: runs the command in a mount namespace of its own, with TMPDIR on an emulated ext4 disk whose
# flush is delayed by FLUSH_US (850) microseconds, and takes about 1 ms in all. Requires root, gcc and libfuse3-dev.
set -euo pipefail
[ "${1-}" = --inside ] || exec unshare --mount bash "$0" --inside "$@"
shift

work=$(mktemp -d)
trap 'set +e; umount --lazy "$work/disk" "$work/image"; kill $(jobs -p) 2>/dev/null; wait; rm -rf --one-file-system "$work"' EXIT
gcc -O1 -o "$work/delay-flushes" "$(dirname "$0")/delay-flushes.c" -I/usr/include/fuse3 -lfuse3

touch "$work/image"
FLUSH_US=${FLUSH_US:-850} "$work/delay-flushes" -f -s "$work/image" &
until [ -s "$work/image" ]; do kill -0 $! && sleep 0.05 || exit 1; done

mkfs.ext4 -qF -E nodiscard,lazy_itable_init=1,lazy_journal_init=1 "$work/image"
mkdir "$work/disk"
mount -o loop,noinit_itable "$work/image" "$work/disk"

TMPDIR=$work/disk "$@"
