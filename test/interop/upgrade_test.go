package interop

import (
	"bytes"
	"crypto"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"chancery/formats/timestamp"
	"chancery/test/kit/await"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// A node of a released version goes on issuing while this version migrates the database and works beside it.
func TestBesidePreviousVersion(t *testing.T) {
	previous := os.Getenv("CHANCERY_PREVIOUS")
	if previous == "" {
		t.Skip("CHANCERY_PREVIOUS names the program of a released version")
	}

	old, monitor := site.NewOn(t, pgcluster.New(t).Database()), ports.Addr(t)
	old.Overlay(string(must1(os.ReadFile(old.OverlayFile))) + "ledger:\n  sweep: 100ms\nlisten:\n  metrics: " + monitor + "\n")

	func(current string) {
		defer func() { program.Chancery = current }()
		program.Chancery = previous
		old.Start()
		old.Decided("key", "create", "tsa", "--purpose", "timestamp", "--algorithm", "P-256")
	}(program.Chancery)

	l := old.Load(2)
	l.Begun()
	s := old.AnotherNode("upgraded")
	s.Start()
	s.OneOrder()

	asked := timestamp.Request{Imprint: timestamp.Imprint{Hash: crypto.SHA256, Digest: make([]byte, 32)}, Certificates: true}
	body := func(resp *http.Response) []byte {
		defer resp.Body.Close()
		return must1(io.ReadAll(resp.Body))
	}
	stamp := body(must1(s.Client().Post(s.URL("/tsa"), "application/timestamp-query", bytes.NewReader(must1(asked.Encode())))))
	if _, err := timestamp.ReadResponse(stamp, asked); err != nil {
		t.Fatal(err)
	}

	l.End()
	size := s.AuditVerify().Size
	await.Until(t, "the old node has checked what the new one wrote", func() bool {
		_, value, _ := strings.Cut(string(body(must1(await.Client.Get("http://"+monitor+"/metrics")))), "\nchancery_ledger_swept ")
		var swept uint64
		_, err := fmt.Sscan(value, &swept)
		return err == nil && swept >= size || strings.Contains(old.Log.String(), "ALARM")
	})

	old.OneOrder()
	for _, err := range l.Failed() {
		t.Errorf("during the upgrade: %v", err)
	}
}
