# What the scripts in the folders beside this file check with.
fail() { echo "FAILED: $*"; tail -n 20 ./*.log; exit 1; }
skip() { echo "$*" > skipped; exit 0; }
# refused TEXT COMMAND…: the command must fail and say TEXT.
refused() {
	says=$1; shift
	if "$@" > refused.log 2>&1; then fail "it worked: $*"; fi
	grep -q -e "$says" refused.log || fail "$* does not say $says"
}
# await PID COMMAND…: repeats the command while the process lives.
await() {
	pid=$1; shift
	until "$@" > await.log 2>&1; do kill -0 "$pid" || fail "the program ended before: $*"; sleep 0.2; done
}
chancery() { command chancery "$@" --dir "$SITE"; }
