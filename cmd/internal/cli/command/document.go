package command

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"chancery/internal/jsondoc"
	"chancery/internal/textfile"
	"chancery/internal/yamlfile"
)

// ReadDocument reads a policy in JSON or YAML, and returns it as canonical JSON. Every command that takes a policy reads it so.
func ReadDocument(path string) (jsontext.Value, error) {
	text, err := ReadFile(path)
	if err != nil {
		return nil, err
	}

	if !strings.EqualFold(filepath.Ext(path), ".json") {
		if text, err = yamlfile.JSON(text); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}

	document := jsontext.Value(textfile.Text(text))
	if content := string(bytes.TrimSpace(document)); content == "" || content == "null" {
		return nil, fmt.Errorf("%s is empty; write {} for a document with no settings", path)
	}
	if err := jsondoc.CheckSpaces(document); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	if err := document.Canonicalize(); err != nil {
		return nil, fmt.Errorf("%s: it is not valid JSON: %w", path, err)
	}
	if err := CheckValues(document); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	return document, nil
}

// memberOfItem matches the name of a member of a list's item, like principals[0].user.
var memberOfItem = regexp.MustCompile(`\]\.(\w+)$`)

// CheckValues refuses a document in which a member has no value.
func CheckValues(document []byte) error {
	name := jsondoc.MissingValue(document)
	if name == "" {
		return nil
	}

	// YAML reads [{user}] as a list of one object, whose member user has no value.
	if item := memberOfItem.FindStringSubmatch(name); item != nil {
		return fmt.Errorf(`%s has no value; give it one, or if you mean the text, put it in quotes: "{%s}"`, name, item[1])
	}
	return fmt.Errorf("%s has no value; give it one, or remove the line", name)
}
