package test

import (
	"bytes"
	"crypto"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"chancery/signing/artefact/timestamp"
	"chancery/test/kit/await"
	"chancery/test/kit/pgcluster"
)

// A node of a released version goes on issuing while this version migrates the database and works beside it.
func TestBesidePreviousVersion(t *testing.T) {
	previous := os.Getenv("CHANCERY_PREVIOUS")
	if previous == "" {
		t.Skip("CHANCERY_PREVIOUS names the program of a released version")
	}
	old, monitor := newSiteOn(t, pgcluster.New(t).Database()), freeAddr(t)
	old.overlay(string(must1(os.ReadFile(old.overlayFile))) + "ledger:\n  sweep: 100ms\nlisten:\n  metrics: " + monitor + "\n")
	func(current string) {
		defer func() { chancery = current }()
		chancery = previous
		old.start()
		old.decided("key", "generate", "tsa", "--purpose", "timestamp", "--algorithm", "P-256")
	}(chancery)
	l := old.load(2)
	l.begun()
	s := old.another("upgraded")
	s.start()
	s.oneOrder()
	asked := timestamp.Request{Imprint: timestamp.Imprint{Hash: crypto.SHA256, Digest: make([]byte, 32)}, Certificates: true}
	body := func(resp *http.Response) []byte {
		defer resp.Body.Close()
		return must1(io.ReadAll(resp.Body))
	}
	stamp := body(must1(s.client().Post(s.url("/tsa"), "application/timestamp-query", bytes.NewReader(must1(asked.Encode())))))
	if _, err := timestamp.ReadResponse(stamp, asked); err != nil {
		t.Fatal(err)
	}
	l.end()
	size := s.auditVerify().Size
	await.Until(t, "the old node has checked what the new one wrote", func() bool {
		_, value, _ := strings.Cut(string(body(must1(http.Get("http://"+monitor+"/metrics")))), "\nchancery_ledger_swept ")
		var swept uint64
		_, err := fmt.Sscan(value, &swept)
		return err == nil && swept >= size || strings.Contains(old.log.String(), "ALARM")
	})
	old.oneOrder()
	for _, err := range l.failed() {
		t.Errorf("during the upgrade: %v", err)
	}
}
