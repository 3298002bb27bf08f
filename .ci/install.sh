# Installs the programs that the tests need, unless they are present. Sourced by .ci/run.

# Downloads can fail transiently: retry COMMAND...
retry() {
  "$@" || { sleep 10 && "$@"; }
}

# Installs a release of Node.js as $work/node-VERSION/node_modules/node/bin/node: install_node VERSION
install_node() {
  local prefix=$work/node-$1
  [ -x "$prefix/node_modules/node/bin/node" ] && return
  mkdir -p "$prefix"
  # The package fetches the binary in an install script, which npm 12 runs only if it is allowed.
  echo '{ "private": true, "allowScripts": { "node": true } }' >"$prefix/package.json"
  (cd "$prefix" && retry timeout 300 npm install --no-audit --no-fund --loglevel=error "node@$1") &&
    [ "$("$prefix/node_modules/node/bin/node" --version)" = "v$1" ]
}

# Runs a command with an installed release: on_node VERSION COMMAND...
on_node() {
  PATH=$work/node-$1/node_modules/node/bin:$PATH "${@:2}"
}

# Installs conda-forge packages unless PROGRAM is present: install_conda PROGRAM PACKAGE...
install_conda() {
  command -v "$1" && return
  retry timeout 600 micromamba create -y -q -p "$work/$1" -c conda-forge "${@:2}" && PATH+=":$work/$1/bin"
}

# Installs the Debian packages whose program is absent: install_debian PROGRAM:PACKAGE...
install_debian() {
  local each packages=()
  for each in "$@"; do command -v "${each%:*}" || packages+=("${each#*:}"); done
  [ "${#packages[@]}" -eq 0 ] && return
  {
    # The update fails if any source does, even one that these packages do not come from.
    retry timeout 120 apt-get update
    DEBIAN_FRONTEND=noninteractive retry timeout 600 apt-get install -y --no-install-recommends "${packages[@]}"
  } 2>&1 | tail -n 3
}

# Unpacks a Debian package unless every PROGRAM is present. Installing it would start its service: unpack_debian PACKAGE PROGRAM...
unpack_debian() {
  # Unlike `command -v`, `type` fails if any of its arguments is missing.
  type -P "${@:2}" && return
  mkdir -p "$work/$1"
  (
    cd "$work/$1" || exit
    retry timeout 120 apt-get update
    retry timeout 300 apt-get download "$1" && dpkg --extract ./*.deb .
  ) 2>&1 | tail -n 3
  PATH=$work/$1/usr/bin:$PATH
  type -P "${@:2}"
}

# need NAME...
need() {
  local name
  for name in "$@"; do
    case $name in
      browser) step install_debian chromium:chromium nginx:nginx-light ;;
      compose) step install_conda docker-compose docker-compose ;;
      go) step install_conda go go ;;
      kubernetes) step install_conda kube-apiserver kubernetes-server kubernetes-client etcd ;;
      network) step install_debian ip:iproute2 nft:nftables curl:curl mkfs.ext4:e2fsprogs ;;
      postgres) step install_conda postgres postgresql ;;
      prometheus) step unpack_debian prometheus prometheus promtool ;;
      proxies) step install_debian nginx:nginx-light haproxy:haproxy && step install_conda traefik traefik ;;
      redis) step install_conda redis-server redis-server=8.8 ;;
      s3) step install_conda weed seaweedfs=4.18 ;;
      shells) step install_debian zsh:zsh fish:fish ;;
      systemd) step install_debian systemctl:systemd ;;
      wine) step install_debian wine:wine wine:wine64 ;;
      *) step false "unknown program $name" ;;
    esac
  done
}
