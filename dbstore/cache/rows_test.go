package cache_test

import (
	"testing"

	"chancery/dbstore/cache"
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
