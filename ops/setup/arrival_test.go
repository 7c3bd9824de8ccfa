package setup

import (
	"context"
	"testing"

	"chancery/ca"
	"chancery/feature/connect"
)

func TestAFirstCertificateIsFoundBehindAnEmptyPage(t *testing.T) {
	find := func(_ context.Context, q ca.Query) (ca.Page, error) {
		if q.Before == 0 {
			return ca.Page{Next: 20}, nil
		}
		return ca.Page{Certificates: []*ca.Certificate{{Serial: "4f2a", Done: 12}}}, nil
	}
	s := &Service{Traffic: Traffic{Certificates: find}}

	traces := func(connect.Parameters) connect.Traces { return connect.Traces{Requesters: []string{"est:lan/"}} }
	c := Connection{Template: connect.Template{Gives: connect.Secret, Traces: traces}, Since: connect.Since{Entry: 10}}

	found, err := s.newestCertificate(t.Context(), c)
	if err != nil {
		t.Fatalf("newestCertificate: %v", err)
	}
	if found == nil || found.Serial != "4f2a" {
		t.Errorf("newestCertificate = %+v, want the certificate 4f2a", found)
	}
}
