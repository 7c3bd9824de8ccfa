package signencrypt

import (
	"os"
	"path/filepath"
	"testing"

	"chancery/formats/pdf"
)

func TestServerFont(t *testing.T) {
	installed, huge := filepath.Join(t.TempDir(), "font.ttc"), filepath.Join(t.TempDir(), "huge.ttc")
	for path, content := range map[string][]byte{installed: []byte("installed"), huge: make([]byte, pdf.MaxFont+1)} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	defer func(paths []string) { serverFonts = paths }(serverFonts)

	const box = "20,20,280,90"
	for _, c := range []struct {
		name, rect, field, text, uploaded string
		fonts                             []string
		want                              string
		enough                            bool
	}{
		{"a Japanese name", box, "name", "山田 太郎", "", []string{installed + ".absent", huge, installed}, "installed", true},
		{"a Japanese location", box, "location", "東京", "", []string{installed}, "installed", true},
		{"a European name", box, "name", "Zoë Ж", "", []string{installed}, "", true},
		{"an invisible signature", "", "name", "山田", "", []string{installed}, "", true},
		{"an uploaded font", box, "reason", "承認", "own", []string{installed}, "own", true},
		{"no usable font", box, "name", "山田", "", []string{huge}, "", false},
	} {
		serverFonts = c.fonts
		attachments := map[string][]byte{}
		if c.uploaded != "" {
			attachments[pdf.FontAttachment] = []byte(c.uploaded)
		}

		enough := addServerFont(map[string]string{"rect": c.rect, c.field: c.text}, attachments)
		if got := string(attachments[pdf.FontAttachment]); got != c.want || enough != c.enough {
			t.Errorf("%s: addServerFont = %v with the font %.20q, want %v with %q", c.name, enough, got, c.enough, c.want)
		}
	}
}
