package cache_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"

	"chancery/dbstore/cache"
	"chancery/test/kit/expect"
)

func tableOf(keys ...string) func(func(string)) error {
	return func(add func(string)) error {
		for _, key := range keys {
			add(key)
		}
		return nil
	}
}

func TestFilterNeverLacksAStoredKey(t *testing.T) {
	f := cache.NewFilter()
	if f.Lacks("loaded", tableOf("loaded")) {
		t.Error("it lacks a key that the table had")
	}

	f.Add("added")
	if f.Lacks("added", tableOf()) {
		t.Error("it lacks a key that was added")
	}

	f.Clear()
	overtaken := func(func(string)) error {
		if f.Lacks("restored", tableOf()) {
			t.Error("it lacks a key while it is loading")
		}
		f.Clear()
		return nil
	}

	f.Lacks("other", overtaken)
	if f.Lacks("restored", tableOf("restored")) {
		t.Error("it lacks a key that an unknown change stored during a load")
	}
}

func TestFilterIsUnsureWithoutItsTable(t *testing.T) {
	if cache.NewFilter().Lacks("a", func(func(string)) error { return errors.New("no database") }) {
		t.Error("it is sure after a failed load")
	}
	if (*cache.Filter)(nil).Lacks("a", tableOf()) {
		t.Error("no filter is sure")
	}
}

func TestFilterLoadsOnce(t *testing.T) {
	f := cache.NewFilter()
	loads := 0
	for i := range 100 {
		if !f.Lacks(fmt.Sprint(i), func(func(string)) error { loads++; return nil }) {
			t.Errorf("an empty table may have key %d", i)
		}
	}
	if loads != 1 {
		t.Errorf("got %d loads, want 1", loads)
	}
}

func TestColumnReportsARowThatItCannotRead(t *testing.T) {
	closed := func(_ context.Context, row func(*sql.Rows) error, _ string, _ ...any) error { return row(&sql.Rows{}) }

	err := cache.Column(t.Context(), closed, "")(func(string) { t.Error("a key was added") })
	expect.Error(t, "loading", err, "Scan called without calling Next")
}
