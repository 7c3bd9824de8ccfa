package signing

import (
	"encoding/json"
	"testing"
)

// What officers approve as a policy is a JSON document, and reading it never ends the server.
func FuzzPolicy(f *testing.F) {
	f.Add([]byte(`{"formats": ["cms"], "hashes": ["sha256"], "max_size": 1000, "stamp": "always", "stamp_url": "https://tsa.example"}`))
	f.Add([]byte(`{"requesters": ["machine:ci/*"], "hours": {"days": ["mon"], "from": "08:00", "to": "17:00"}}`))

	f.Fuzz(func(t *testing.T, text []byte) {
		if _, err := ReadPolicy(text); err == nil && !json.Valid(text) {
			t.Errorf("ReadPolicy(%q) = nil, want an error, as it is not JSON", text)
		}
	})
}
