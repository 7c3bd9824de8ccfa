package console_test

import (
	"testing"

	"chancery/audit"
	"chancery/ca/endpoint"
	. "chancery/test/kit/consoletest"
)

func TestEndpointsNeedTheLedger(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	f.LedgerErr = audit.ErrUnavailable
	Has(t, v.Post("/console/endpoints/edit", "form_token", f.FormTokenOf(v), "list", "a.test:1"), 503)
	if checked := Written[endpoint.Put](f); len(checked) != 0 {
		t.Errorf("checked without an entry: %v", checked)
	}
}
