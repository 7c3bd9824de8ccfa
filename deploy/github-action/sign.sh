# Installs chancery-sign, and signs as the job. The GitHub Action and the GitLab component run this same script.
# Inputs arrive in variables and are only ever expanded as words, so no name of a file, tag or person can become a command.
set -eu

fail() {
  printf 'chancery: %s\n' "$1" >&2
  exit 2
}

sha256() {
  if command -v sha256sum >/dev/null; then sha256sum; else shasum -a 256; fi | cut -c1-64
}

# install_client unpacks an archive of `make dist` into a new folder, and puts that first in PATH.
install_client() {
  wanted=$(printf '%.64s' "$SIGN_CLIENT_SHA256" | tr 'A-F' 'a-f')
  [ ${#wanted} = 64 ] || fail "client-sha256 must be the 64 hex digits that SHA256SUMS has for the archive at client-url"

  folder=$(mktemp -d)
  curl --fail --silent --show-error --location --retry 3 --output "$folder/archive" --url "$SIGN_CLIENT_URL" ||
    fail "the client could not be downloaded from client-url"
  found=$(sha256 <"$folder/archive")
  [ "$found" = "$wanted" ] || fail "the archive at client-url has the SHA-256 $found, not $wanted; nothing of it was run"

  if [ "$(head -c 2 "$folder/archive")" = PK ]; then
    unzip -q "$folder/archive" -d "$folder"
  else
    tar -xzf "$folder/archive" -C "$folder"
  fi || fail "client-url must be that of a .tar.gz or .zip archive of chancery-sign"

  set -- "$folder"/chancery-sign_*/chancery-sign*
  [ -f "$1" ] || fail "the archive at client-url has no chancery-sign"
  PATH=$(dirname "$1"):$PATH

  # On GitHub, later steps can use the client too. Windows wants its own spelling of the folder.
  if [ -n "${GITHUB_PATH:-}" ]; then
    { cygpath -w "$(dirname "$1")" 2>/dev/null || dirname "$1"; } >>"$GITHUB_PATH"
  fi
}

[ -n "$CHANCERY_URL" ] || fail "the input url is missing"
[ -n "$SIGN_KEY" ] || fail "the input key is missing"
[ -z "$SIGN_CLIENT_URL" ] || install_client
command -v chancery-sign >/dev/null || fail "the runner has no chancery-sign; give the inputs client-url and client-sha256"

set -- sign "--key=$SIGN_KEY" "--format=$SIGN_FORMAT" "--reason=$SIGN_REASON"
[ -z "$SIGN_REPORT" ] || set -- "$@" --json

set -f
for switch in $(printf '%s' "$SIGN_SWITCHES" | tr '[:upper:]' '[:lower:]'); do
  case $switch in
  timestamp=true) ;; # the client adds one wherever the format allows
  timestamp=false) set -- "$@" --no-timestamp ;;
  wait=true | inside=true | replace=true | upload=true) set -- "$@" "--${switch%=*}" ;;
  *=false) ;;
  *) fail "$switch: this input must be true or false" ;;
  esac
done

# Fields and files come one on a line. Only the files are patterns.
IFS='
'
for field in $(printf '%s' "$SIGN_FIELDS" | tr -d '\r'); do
  case $field in
  *=*=*) field=\"$(printf '%s' "$field" | sed 's/"/""/g')\" ;; # the flag would split this one as a line of CSV
  esac
  set -- "$@" "--field=$field"
done
set +f
files=$(printf '%s' "$SIGN_FILES" | tr -d '\r')
[ -n "$files" ] || fail "the input files is missing"
# shellcheck disable=SC2086
set -- "$@" -- $files

# The report is written last, so that it is never among the files that are signed.
status=0
if [ -z "$SIGN_REPORT" ]; then
  chancery-sign "$@" || status=$?
else
  report=$(chancery-sign "$@") || status=$?
  printf '%s\n' "$report" >"$SIGN_REPORT"
fi
exit $status
