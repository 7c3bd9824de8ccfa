package yamlfile

import (
	"fmt"
	"maps"
	"os"

	"github.com/goccy/go-yaml"
)

// Merge lays one document over another: maps are merged, and lists and scalars are replaced.
func Merge(base, top map[string]any) map[string]any {
	out := maps.Clone(base)
	if out == nil {
		out = map[string]any{}
	}

	for k, v := range top {
		b, bok := out[k].(map[string]any)
		t, tok := v.(map[string]any)
		if bok && tok {
			v = Merge(b, t)
		}
		out[k] = v
	}

	return out
}

// DecodePartOfFiles is [DecodePart] for files of which each is laid over those before it.
func DecodePartOfFiles(files []string, into any) (err error) {
	var text []byte
	var merged map[string]any
	for _, file := range files {
		if text, err = os.ReadFile(file); err != nil {
			return err
		}

		var members map[string]any
		if err := Decode(text, &members); err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
		merged = Merge(merged, members)
	}

	// The errors of a single file keep their positions.
	if len(files) != 1 {
		if text, err = yaml.Marshal(merged); err != nil {
			return fmt.Errorf("merging %q: %w", files, err)
		}
	}
	if err := DecodePart(text, into); err != nil {
		return fmt.Errorf("%s: %w", files[len(files)-1], err)
	}
	return nil
}
