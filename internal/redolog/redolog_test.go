package redolog_test

import (
	"database/sql"
	"testing"

	"chancery/internal/redolog"
	"chancery/test/kit/expect"
)

const insert = "INSERT INTO t VALUES (?)"

func calls(record redolog.Record) (all []redolog.Call, err error) {
	for call, err := range record.Each() {
		if err != nil {
			return all, err
		}
		all = append(all, call)
	}
	return all, nil
}

func TestArgumentsKeepTheirSQLTypes(t *testing.T) {
	type state string
	var r redolog.Recorder
	given := []any{-7, uint8(3), true, "\xff", state("valid"), []byte("text"), []byte{}, []byte(nil), sql.NullInt64{}, new(int64(5))}
	expect.Outcome(t, "Add", r.Add(insert, given), "")

	encoded, err := r.Encode()
	expect.Outcome(t, "Encode", err, "")
	record, err := redolog.Decode(encoded)
	expect.Outcome(t, "Decode", err, "")
	got, err := calls(record)
	expect.Outcome(t, "Each", err, "")

	want := []any{int64(-7), int64(3), true, "\xff", "valid", []byte("text"), []byte{}, nil, nil, int64(5)}
	expect.Equal(t, "the calls", got, []redolog.Call{{Statement: insert, Args: want}})
}

func TestArraysCannotBeRecorded(t *testing.T) {
	var r redolog.Recorder
	expect.Error(t, "Add", r.Add(insert, []any{[]int64{1}}), "unsupported type")
}

func TestOnlyWritesAreReplayed(t *testing.T) {
	for _, statement := range []string{"ATTACH '/etc/x' AS x", "VACUUM INTO '/etc/x'", "PRAGMA writable_schema = 1", "COMMIT"} {
		var r redolog.Recorder
		expect.Outcome(t, "Add", r.Add(statement, nil), "")
		_, err := calls(r.Record)
		expect.Error(t, statement, err, "malformed")
	}
}

func FuzzRecord(f *testing.F) {
	var r redolog.Recorder
	_ = r.Add(insert, []any{1, "a"})
	encoded, _ := r.Encode()
	f.Add(encoded)

	f.Fuzz(func(t *testing.T, encoded []byte) {
		record, _ := redolog.Decode(encoded)
		all, _ := calls(record)
		for _, call := range all {
			if !redolog.IsWrite(call.Statement) {
				t.Errorf("Each yields %q", call.Statement)
			}
		}
	})
}
