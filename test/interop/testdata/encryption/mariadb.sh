cat doc.mariadb - > my.cnf <<END
hashicorp_key_management_timeout = 120
datadir = $PWD/data
socket = $PWD/sql.sock
pid_file = $PWD/sql.pid
user = $(id -un)
skip_networking
skip_grant_tables
innodb_log_file_size = 8M
END
mkdir data
sql() { mariadb --no-defaults --socket "$PWD/sql.sock" -Ne "$1"; }
start() { mariadbd --defaults-file="$PWD/my.cnf" >> sql.log 2>&1 & await $! sql 'SELECT 1'; }
stop() { sql SHUTDOWN; wait; }
start
sql "CREATE DATABASE shop; CREATE TABLE shop.secret (t TEXT); INSERT INTO shop.secret VALUES ('$text');
	CREATE TABLE shop.plain (t TEXT) ENCRYPTED=NO; INSERT INTO shop.plain VALUES ('in-the-clear')"
stop
grep -rq in-the-clear data
if grep -r $text data; then fail "a file has the text of the row"; fi
start
test "$(sql 'SELECT t FROM shop.secret')" = $text
stop
refused 'permission denied' env VAULT_TOKEN=wrong mariadbd --defaults-file="$PWD/my.cnf"
chancery sealing show orders | grep key-export
