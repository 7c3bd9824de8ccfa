# It begins with the defaults of older releases, which ask for the key all the time. The manual's lines must override them.
printf '[mariadb]\nhashicorp_key_management_cache_timeout = 1\nhashicorp_key_management_cache_version_timeout = 0\n' > older.cnf
cat older.cnf doc.mariadb - > my.cnf <<END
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
VAULT_TOKEN=$(chancery service-account create database --role sealer,key=orders --role opener,key=orders 2> token.log)
start
test "$(sql 'SELECT t FROM shop.secret')" = $text
chancery service-account revoke "$(grep -o '^[0-9a-f]\{16\}' token.log)" --reason 'the running database must survive this'
sql "INSERT INTO shop.secret SELECT REPEAT('x', 1000) FROM shop.seq_1_to_2000; FLUSH TABLES shop.secret FOR EXPORT; UNLOCK TABLES"
test "$(sql 'SELECT count(*) FROM shop.secret')" = 2001
stop
refused 'permission denied' mariadbd --defaults-file="$PWD/my.cnf"
chancery key show orders --usage | grep key-export
