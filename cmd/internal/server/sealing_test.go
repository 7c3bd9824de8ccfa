package server

import (
	"testing"
	"time"

	"chancery/admin"
)

func TestExpiringOpeners(t *testing.T) {
	now := time.Now()
	machine := func(name string, role admin.Role, age, left int) admin.Machine {
		return admin.Machine{
			Name: name, Roles: []admin.Assignment{{Role: role}}, Created: now.AddDate(0, 0, -age), Expires: now.AddDate(0, 0, left),
		}
	}
	got := expiringOpeners([]admin.Machine{machine("due", admin.Opener, 300, 20), machine("later", admin.Opener, 300, 40),
		machine("short-lived", admin.Opener, 1, 6), machine("signs", admin.Signer, 300, 1)}, now)
	if len(got) != 1 || got[0].Subject != "due" {
		t.Errorf("%+v", got)
	}
}
