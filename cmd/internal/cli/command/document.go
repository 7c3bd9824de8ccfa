package command

import (
	"fmt"
	"path/filepath"
	"strings"

	"chancery/internal/jsondoc"
	"chancery/internal/textfile"
	"chancery/internal/yamlfile"
)

// ReadDocument reads a policy in JSON or YAML as chancery apply does.
func ReadDocument(path string) ([]byte, error) {
	text, err := ReadFile(path)
	if err != nil {
		return nil, err
	}

	if !strings.EqualFold(filepath.Ext(path), ".json") {
		if text, err = yamlfile.JSON(text); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}

	document := textfile.Text(text)
	if err := jsondoc.CheckSpaces(document); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if name := jsondoc.MissingValue(document); name != "" {
		return nil, fmt.Errorf("%s: %s has no value; give it one, or remove the line", path, name)
	}

	return document, nil
}
