package encryption

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"chancery/kms/blob"
	_ "chancery/test/kit/nocloud"
)

// A list that passes the check is converted whole, and its output is a list with the same ciphertexts.
func FuzzList(f *testing.F) {
	one := blob.VaultText(blob.Header{Version: 1}.Bytes())
	f.Add("\ufeff" + one + "\r\n\r" + one)
	f.Add(`{"row": 7, "ciphertext": "` + one + `", "context": {"a": "b"}}` + strings.Repeat("\n"+one, groupSize))
	f.Add(`{"ciphertext": "` + one + `", "context": "YQ==", "associated_data": 1}`)

	m := &resealer{dry: true}
	ciphertexts := func(list string) (all []string, err error) {
		err = m.eachGroup(strings.NewReader(list), func(_ int, group []listLine) error {
			for _, l := range group {
				all = append(all, l.ciphertext)
			}
			return nil
		})
		return all, err
	}

	f.Fuzz(func(t *testing.T, list string) {
		before, err := ciphertexts(list)
		if err != nil {
			return
		}

		var out bytes.Buffer
		if _, err := m.convertList(t.Context(), &out, strings.NewReader(list)); err != nil {
			t.Fatal(err)
		}
		if after, err := ciphertexts(out.String()); err != nil || !slices.Equal(before, after) {
			t.Errorf("the ciphertexts %q become %q, %v; want them unchanged", before, after, err)
		}
	})
}

func TestAWrongLineNamesItsFault(t *testing.T) {
	one := blob.VaultText(blob.Header{Version: 1}.Bytes())
	for line, says := range map[string]string{
		`{"ciphertext": "ONE"},`:                        "must be valid and fill one line",
		`{"Ciphertext": "ONE"}`:                         `no text under "ciphertext"`,
		`{"ciphertext": "ONE", "context": "a plain"}`:   "context is neither",
		`{"ciphertext": "ONE", "associated_data": "*"}`: "associated_data is not",
		"7,ONE": "no heading or other columns",
	} {
		err := new(resealer).checkList(strings.NewReader(one + "\n" + strings.Replace(line, "ONE", one, 1)))
		if err == nil || !strings.HasPrefix(err.Error(), "line 2: ") || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v; want %q", line, err, says)
		}
	}
}
