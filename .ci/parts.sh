# What the gate and each part run. Sourced by .ci/run.

node_version=24.24.0
oldest_node_version=20.15.1
newest_node_version=26.15.1

# In the order of --all.
parts=(
  checks simulation server cli project features system manual compat
  frameworks libraries platforms pm2 proxies toolchains node-versions mutants
)

# The parts that run the slow tests of some folders.
declare -A folders=(
  [simulation]='test/simulation'
  [server]='test/server test/client test/common test/proto test/machine test/host test/testing'
  [cli]='test/cli test/console'
  [project]='test/project test/mutants test/support'
  [features]='test/embed test/records test/streams'
  [system]='test/system'
  [manual]='test/manual'
  [compat]='test/compat'
  [frameworks]='test/third-party/frameworks'
  [libraries]='test/third-party/libraries'
  [platforms]='test/third-party/platforms'
  [pm2]='test/third-party/pm2'
  [proxies]='test/third-party/proxies'
  [toolchains]='test/third-party/toolchains'
)

# The arguments of `need` in install.sh.
declare -A needs=(
  [gate]='shells'
  [checks]='shells'
  [server]='prometheus s3'
  [cli]='browser shells'
  [project]='browser shells'
  [features]='browser redis s3'
  [system]='go network s3'
  [manual]='browser network prometheus redis s3'
  [compat]='network s3'
  [frameworks]='browser'
  [libraries]='browser postgres redis'
  [platforms]='compose go kubernetes network systemd wine'
  [pm2]='redis'
  [proxies]='proxies'
)

# What loads, bundles, opens, takes over and closes, for the oldest release of Node.js.
oldest_node_files=(
  test/embed/directory/processes.slow.ts
  test/embed/open.slow.ts
  test/embed/reinstall.slow.ts
  test/project/bundles.slow.ts
  test/embed/signals.slow.ts
  test/cli/v8.test.ts
  test/embed/directory/socket-link.test.ts
  test/project/bundled-entry.test.ts
  test/project/client-entry.test.ts
)

# The gate skips no file, and simulations never run beside real processes. Those wait much of the time, and lint, at the
# lowest priority, uses the CPU time that they leave.
run_gate() {
  local files lint
  mapfile -t files < <(grep '^test/' .ci/gate.txt)
  nice -n 19 npm run --silent lint >"$work/lint" 2>&1 &
  lint=$!
  suite npm run test:slow -- --quick --retry="$retried" "${files[@]}"
  step finish_lint "$lint"
  suite npm test
  suite npm run test:slow -- --quick test/simulation
}

# Waits for the process of `npm run lint`, and prints its output: finish_lint PID
finish_lint() {
  local status
  wait "$1"
  status=$?
  cat "$work/lint"
  return "$status"
}

# run_part NAME
run_part() {
  local words version count=10
  read -ra words <<<"${needs[$1]:-}"
  need "${words[@]}"
  case $1 in
    gate) run_gate ;;
    checks)
      step npm run --silent lint
      step npm run --silent coverage
      # The coverage has run the tests of the core.
      suite npm test -- --omit=test/server/raft
      ;;
    node-versions)
      for version in "$oldest_node_version" "$newest_node_version"; do
        step install_node "$version" && suite on_node "$version" npm test
      done
      suite on_node "$oldest_node_version" npm run test:slow -- --quick --retry="$retried" "${oldest_node_files[@]}"
      ;;
    mutants)
      if [ "$size" = full ]; then count=60; fi
      step npm run --silent mutants -- --sample "$count" --round "$seed" --record "$records/mutants"
      ;;
    *)
      read -rd '' -a words <<<"${folders[$1]}"
      words=(--resume="$records" --retry="$retried" "${words[@]}")
      if [ "$size" = full ]; then
        suite env LOGLOG_SEED="$seed" npm run test:slow -- --record "${words[@]}"
      else
        suite npm run test:slow -- --quick "${words[@]}"
      fi
      ;;
  esac
}
