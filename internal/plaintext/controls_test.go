package plaintext_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"testing"

	"chancery/internal/plaintext"
)

const controls = "\u007f\u0085\u009b\u061c\u200e\u200f\u202a\u202b\u202c\u202d\u202e\u2066\u2067\u2068\u2069"

func TestJSONEscapesControlsAndKeepsTheValue(t *testing.T) {
	for _, r := range controls {
		value := `שלום\` + string(r) + "gpj.exe"
		var out bytes.Buffer
		if err := plaintext.NewJSONEncoder(&out).Encode(value); err != nil {
			t.Fatal(err)
		}

		if want := fmt.Sprintf(`"שלום\\\u%04xgpj.exe"`+"\n", r); out.String() != want {
			t.Errorf("Encode(%+q) wrote %+q, want %+q", value, out.String(), want)
		}
		var decoded string
		if err := json.Unmarshal(out.Bytes(), &decoded); err != nil || decoded != value {
			t.Errorf("it decodes to %+q, %v; want %+q", decoded, err, value)
		}
	}
}

func TestCell(t *testing.T) {
	for text, want := range map[string]string{
		"Zoë 山田": "Zoë 山田", "=1+\u202e1": `'=1+\u202e1`, "a\u2067b\u2069": `a\u2067b\u2069`, "a\x1b[8m": `a\u001b[8m`,
	} {
		if got := plaintext.Cell(text); got != want {
			t.Errorf("Cell(%+q) = %+q, want %+q", text, got, want)
		}
	}
}
