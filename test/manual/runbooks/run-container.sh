#!/bin/sh
# Becomes the first process of a container, in new mount, PID and UTS namespaces. Its root is an overlay above this
# machine's files, with the repository at /loglog, WORK/backup at /backup, and the files of WORK/image added.
#   run-container.sh WORK REPOSITORY NODE HOSTS_FILE HOST_NAME ro|rw VOLUME MOUNT_POINT|'' USER DIRECTORY NAME=VALUE... COMMAND...
set -eu
work=$1 repository=$2 node=$3 hosts=$4 name=$5 mode=$6 volume=$7 mount_point=$8 user=$9 directory=${10}
shift 10

echo "$name" >/proc/sys/kernel/hostname
mount -t tmpfs tmpfs "$work/layers"
cd "$work/layers"
mkdir -m 755 changed work root
cp -r "$work/image/." changed
mkdir -p changed/backup changed/loglog changed/etc changed/usr/local/bin changed/var/lib/loglog
touch changed/etc/hosts changed/usr/local/bin/node
ln -s /loglog/dist/cli/main.js changed/usr/local/bin/loglog
# Names resolve only through the hosts file.
echo 'hosts: files' >changed/etc/nsswitch.conf
echo 'nameserver 127.0.0.1' >changed/etc/resolv.conf
chmod -R a+rX changed
chown "$user:$user" changed/var/lib/loglog
mount -t overlay overlay root -o lowerdir=/,upperdir=changed,workdir=work
mount --rbind /dev root/dev
mount -t proc proc root/proc
mount --bind -o ro "$repository" root/loglog
mount --bind -o ro "$node" root/usr/local/bin/node
mount --bind -o ro "$hosts" root/etc/hosts
install --directory --owner="$user" --mode=700 "$work/backup"
mount --bind "$work/backup" root/backup
if [ -n "$mount_point" ]; then
  install --directory --owner="$user" --group="$user" "$volume"
  mount --bind "$volume" "root$mount_point"
fi
mount -o "remount,bind,$mode" root
exec chroot --userspec="$user:$user" --groups="$user" root env --ignore-environment --chdir="$directory" "$@"
