#!/usr/bin/env bash
# Builds the systems that the benchmarks compare with: install-peers.sh DIRECTORY [nats|etcd|ursula]...
# The default is nats and etcd, which need Go. Ursula needs Rust and takes about 20 minutes.
set -euo pipefail
target=$(mkdir -p "${1:?usage: install-peers.sh DIRECTORY [nats|etcd|ursula]...}" && cd "$1" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Each in a module of its own: they need different versions of the same packages.
build() {
  mkdir "$work/$1"
  cd "$work/$1"
  go mod init peers
  go get "$2@$3"
  go build -o "$target/$1" "$2"
}

shift
[ "$#" -gt 0 ] || set -- nats etcd
for peer; do
  case $peer in
    nats) build nats-server github.com/nats-io/nats-server/v2 v2.15.3 ;;
    etcd)
      build etcd go.etcd.io/etcd/server/v3 v3.7.4
      build benchmark go.etcd.io/etcd/v3/tools/benchmark v3.6.5 # the load generator of etcd
      ;;
    ursula)
      cargo install ursula --version 0.11.5 --locked --root "$work/ursula"
      cp "$work/ursula/bin/ursula" "$target"
      ;;
    *)
      echo "unknown peer '$peer'; choose from nats, etcd, ursula" >&2
      exit 2
      ;;
  esac
done
