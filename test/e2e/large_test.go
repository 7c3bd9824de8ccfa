package e2e

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"

	"chancery/test/kit/site"
)

// zeros is a file of zero bytes.
type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

// largePDF is one with a page and an attachment of so many bytes. It is never stored whole.
func largePDF(attached int64) (io.Reader, int64) {
	var head, end bytes.Buffer
	head.WriteString("%PDF-1.7\n")
	var at []int
	for i, o := range []string{
		"<</Type/Catalog/Pages 2 0 R>>", "<</Type/Pages/Kids[3 0 R]/Count 1>>", "<</Type/Page/Parent 2 0 R/MediaBox[0 0 200 200]>>",
	} {
		at = append(at, head.Len())
		fmt.Fprintf(&head, "%d 0 obj\n%s\nendobj\n", i+1, o)
	}

	at = append(at, head.Len())
	fmt.Fprintf(&head, "4 0 obj\n<</Type/EmbeddedFile/Length %d>>\nstream\n", attached)
	end.WriteString("\nendstream\nendobj\n")
	xref := int64(head.Len()+end.Len()) + attached
	end.WriteString("xref\n0 5\n0000000000 65535 f \n")
	for _, o := range at {
		fmt.Fprintf(&end, "%010d 00000 n \n", o)
	}

	fmt.Fprintf(&end, "trailer\n<</Size 5/Root 1 0 R>>\nstartxref\n%d\n%%%%EOF\n", xref)
	size := int64(head.Len()+end.Len()) + attached
	return io.MultiReader(&head, io.LimitReader(zeros{}, attached), &end), size
}

// TestLargeFiles sends a file of the maximum size, and as many at once as there is room for. The server's memory does not
// grow with them. (make soak)
func TestLargeFiles(t *testing.T) {
	if os.Getenv("CHANCERY_ALL") == "" {
		t.Skip("sends 14 GiB through the server: make soak")
	}

	s := site.New(t)
	s.Start()
	c, token := s.Client(), s.Token()
	c.Timeout = 0

	send := func(format string, body io.Reader, size int64) (got int64, err error) {
		r, err := http.NewRequest("POST", s.URL("/api/v1/sign/file?timestamp=false&format="+format), body)
		if err != nil {
			return 0, err
		}

		r.ContentLength = size
		r.Header.Set("Authorization", "Bearer "+token)
		r.Header.Set("Content-Type", "application/octet-stream")
		resp, err := c.Do(r)
		if err != nil {
			return 0, err
		}
		defer resp.Body.Close()

		if resp.StatusCode != http.StatusCreated {
			text, _ := io.ReadAll(io.LimitReader(resp.Body, 1000))
			return 0, fmt.Errorf("%s: %s", resp.Status, text)
		}

		return io.Copy(io.Discard, resp.Body)
	}

	const longest = 2 << 30
	before := s.Memory(t, "VmHWM")
	if _, err := send("cms", io.LimitReader(zeros{}, longest), longest); err != nil {
		t.Errorf("any file of 2 GiB: %v", err)
	}

	pdf, size := largePDF(longest - 4096)
	if got, err := send("pdf", pdf, size); err != nil || got <= size {
		t.Errorf("a PDF of %d octets comes back with %d: %v", size, got, err)
	}
	if _, err := send("cms", io.LimitReader(zeros{}, longest+1), longest+1); err == nil || !strings.Contains(err.Error(), "413") {
		t.Errorf("longer than allowed: %v", err)
	}

	one := s.Memory(t, "VmHWM") - before
	var wg sync.WaitGroup
	for i := range 64 {
		wg.Go(func() {
			var err error
			if i%2 == 0 {
				_, err = send("cms", io.LimitReader(zeros{}, 64<<20), 64<<20)
			} else {
				pdf, size := largePDF(64 << 20)
				_, err = send("pdf", pdf, size)
			}
			if err != nil {
				t.Errorf("one of 64: %v", err)
			}
		})
	}

	wg.Wait()
	all := s.Memory(t, "VmHWM") - before
	t.Logf("2 GiB add %d MB to the server's memory, 64 files of 64 MiB at once %d MB", one/1e6, all/1e6)
	if one > 30e6 || all > 150e6 {
		t.Errorf("memory grows by %d MB with one large file, by %d MB with 64 at once", one/1e6, all/1e6)
	}
}
