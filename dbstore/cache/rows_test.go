package cache_test

import (
	"fmt"
	"testing"

	"chancery/acme"
	"chancery/audit"
	"chancery/ca/san"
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

// The oldest orders leave, with all that belongs to them.
func TestOrdersAreBounded(t *testing.T) {
	orders := cache.NewOrders(6)
	for i := range 10 {
		id := fmt.Sprint(i)
		orders.Follow([]audit.Projection{acme.CreateOrder{
			Order: acme.Order{ID: id, Names: make([]san.Name, 2)}, New: []acme.Authz{{ID: id, Challenges: []acme.Challenge{{ID: id}}}},
		}})
	}
	for i := range 10 {
		_, order := orders.ByID(fmt.Sprint(i))
		_, authz := orders.Authz(fmt.Sprint(i))
		_, challenge := orders.AuthzOf(fmt.Sprint(i))
		if want := i >= 7; order != want || authz != want || challenge != want {
			t.Errorf("%d is kept: order %v, authorization %v, challenge %v", i, order, authz, challenge)
		}
	}
}
