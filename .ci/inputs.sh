# What the result of each part depends on. Sourced by .ci/run, which repeats a part only when that has changed.

# These parts lint, pack or run files of the whole repository.
uses_everything=' gate checks node-versions project '

# These parts run tests from the folders of other parts.
uses_all_tests=' libraries mutants '

# These parts read no page of the manual. test/project/slow-selection.test.ts checks that.
uses_no_manual=' simulated-log simulated-features mutants '

# These files contain nothing that a test runs, so only the parts in uses_everything check them.
reports='^(CHANGELOG\.md|CONTRIBUTING\.md|docs/BENCHMARKS\.md|docs/internals/testing\.md|bench/.*\.md|.*\.(png|svg))$'

# Prints the object ID and the path of each file in the working tree, including uncommitted files.
working_files() {
  GIT_INDEX_FILE=$work/index git add --all &&
    GIT_INDEX_FILE=$work/index git ls-files --stage
}

# Filters that list: files_of PART
files_of() {
  local unused='^$' own=''
  if [[ $uses_everything != *" $1 "* ]]; then
    unused=$reports
    [[ $uses_no_manual != *" $1 "* ]] || unused+='|^docs/|\.md$'
    [[ $uses_all_tests == *" $1 "* ]] || own=${folders[$1]:-}
  fi
  UNUSED=$unused OWN=$own awk -F '\t' '
    function isOwn(path, i) {
      for (i in own) if (index(path, own[i] "/") == 1) return 1
      return count == 0
    }
    BEGIN { count = split(ENVIRON["OWN"], own, " ") }
    $2 == "test/failed-seeds.txt" || $2 ~ ENVIRON["UNUSED"] { next }
    $2 !~ /^test\/.*\.(slow|test)\.ts$/ || isOwn($2)'
}

# Prints the failed seeds that a part replays: failed_seeds_of PART
failed_seeds_of() {
  local folder
  for folder in ${folders[$1]:-}; do grep "^${folder#test/}/" test/failed-seeds.txt; done
  return 0
}

# Prints a digest of everything that a part uses: inputs_of PART
inputs_of() {
  local files
  files=$(working_files) || return
  { files_of "$1" <<<"$files" && failed_seeds_of "$1" && echo "$seed"; } | git hash-object --stdin
}
