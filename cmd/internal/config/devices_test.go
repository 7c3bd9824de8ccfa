package config

import (
	"os"
	"path/filepath"
	"testing"

	"chancery/test/kit/manual"
)

// Each settings block of the device pages can replace the hsm section of the packaged example.
func TestDocsDeviceSettings(t *testing.T) {
	pages, err := filepath.Glob("../../../docs/hsms/*.md")
	if err != nil {
		t.Fatal(err)
	}

	blocks := 0
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, block := range manual.Find("(?ms)^```yaml\n(.*?)^```$", string(text)) {
			blocks++
			t.Run(filepath.Base(page), func(t *testing.T) { checkDeviceSettings(t, block) })
		}
	}

	if blocks == 0 {
		t.Error("the device pages have no settings blocks")
	}
}

func checkDeviceSettings(t *testing.T, block string) {
	t.Helper()

	path := filepath.Join(t.TempDir(), "chancery.yaml")
	if err := os.WriteFile(path, []byte("public_url: https://ca.lab.internal\n"+block), 0o600); err != nil {
		t.Fatal(err)
	}

	c, err := LoadChecked(path)
	if err != nil {
		t.Fatal(err)
	}
	members, err := c.HSMs()
	if err != nil {
		t.Fatal(err)
	}

	for _, m := range members {
		if err := m.Validate(); err != nil {
			t.Error(err)
		}
	}
}
