package approve

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"io"
	"strings"

	"chancery/cmd/internal/cmdline"
	"chancery/internal/plaintext"
)

// PrintResult says that a request is done, and lists its result.
func PrintResult(out io.Writer, id, title string, result []byte) error {
	w := cmdline.Align(out)
	plaintext.Printf(w, "%s: done: %s\n", id, title)
	for _, row := range resultRows(result) {
		plaintext.Printf(w, "  %s\t%s\n", row[0], row[1])
	}
	return w.Flush()
}

// maxResultValue is the length above which a value is not for reading, as a certificate in PEM is not.
const maxResultValue = 200

// resultLabels has the manual's words for the names in a result that differ from them.
var resultLabels = map[string]string{"member": "HSM", "members": "HSMs", "roster": "digest of the users"}

// resultRows returns the members of a result that are texts, numbers, or lists of texts, in their order.
func resultRows(result []byte) (rows [][2]string) {
	decoder := jsontext.NewDecoder(bytes.NewReader(result))
	if start, err := decoder.ReadToken(); err != nil || start.Kind() != '{' {
		return nil
	}

	for decoder.PeekKind() == '"' {
		token, err := decoder.ReadToken()
		if err != nil {
			break
		}
		name := cmp.Or(resultLabels[token.String()], strings.ReplaceAll(token.String(), "_", " "))
		value, err := decoder.ReadValue()
		if err != nil {
			break
		}

		if text := inWords(value); text != "" && len(text) <= maxResultValue {
			rows = append(rows, [2]string{name, text})
		}
	}
	return rows
}

func inWords(value jsontext.Value) string {
	var text string
	var list []string
	switch {
	case value.Kind() == '0':
		return value.String()
	case json.Unmarshal(value, &text) == nil:
		return text
	case json.Unmarshal(value, &list) == nil:
		return strings.Join(list, ", ")
	}
	return ""
}
