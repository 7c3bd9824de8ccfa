package cache_test

import (
	"testing"

	"chancery/dbstore/cache"
	"chancery/test/kit/expect"
)

// A read that a change overtakes is not kept: it would undo a deactivation.
func TestOvertakenRead(t *testing.T) {
	rows := cache.NewRows[string](2)
	get := func(read func() string) string {
		v, _ := rows.Get("account", func() (string, error) { return read(), nil })
		return v
	}
	get(func() string { rows.Forget("account"); return "valid" })
	if v := get(func() string { return "deactivated" }); v != "deactivated" {
		t.Errorf("after the change: %s", v)
	}
	if v := get(func() string { return "read again" }); v != "deactivated" {
		t.Errorf("without a change: %s", v)
	}
}

func TestRowIsKeptUntilItIsForgotten(t *testing.T) {
	for name, forget := range map[string]func(*cache.Rows[string]){
		"Forget": func(rows *cache.Rows[string]) { rows.Forget("account") },
		"Clear":  (*cache.Rows[string]).Clear,
	} {
		rows := cache.NewRows[string](2)
		kept := func() string {
			v, _ := rows.Peek("account")
			return v
		}

		rows.Add("account", "valid")
		expect.Equal(t, "the new row", kept(), "valid")

		forget(rows)
		expect.Equal(t, "the row after "+name, kept(), "")

		_, _ = rows.Get("account", func() (string, error) {
			forget(rows)
			return "valid", nil
		})
		expect.Equal(t, "the row whose read "+name+" has overtaken", kept(), "")
	}
}
