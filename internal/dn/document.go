package dn

import (
	"encoding/json/v2"
	"errors"
	"slices"
)

// MarshalJSON writes an object of values by type if that says everything, and otherwise the text of [Name.Slashed]. Officers
// have signed such objects, and the digests of profiles cover them.
func (n Name) MarshalJSON() ([]byte, error) {
	if n == nil {
		return []byte("null"), nil
	}

	values := map[string]string{}
	for _, a := range n {
		values[a.Type] = a.Value
	}
	if slices.Equal(FromMap(values), n) {
		return json.Marshal(values, json.Deterministic(true))
	}

	return json.Marshal(n.Slashed())
}

// UnmarshalJSON reads an object of values by type, or a text for [Parse].
func (n *Name) UnmarshalJSON(b []byte) error {
	if string(b) == "null" {
		return nil
	}
	return n.UnmarshalYAML(func(into any) error { return json.Unmarshal(b, into) })
}

// UnmarshalYAML is [Name.UnmarshalJSON] for YAML.
func (n *Name) UnmarshalYAML(decode func(any) error) (err error) {
	var values map[string]string
	if decode(&values) == nil {
		*n = FromMap(values)
		return nil
	}

	var text string
	if decode(&text) != nil {
		return errors.New(`a subject is a text like "/O=Lab/CN=Lab CA", or an object like {"O": "Lab", "CN": "Lab CA"}`)
	}

	*n, err = Parse(text)
	return err
}

// Flag reads a name from a command line. The flag may be repeated, with a part of the name each time.
type Flag struct {
	Name *Name
}

// Set implements pflag.Value.
func (f Flag) Set(text string) error {
	more, err := Parse(text)
	if err != nil {
		return err
	}
	first := len(*f.Name) == 0
	*f.Name = append(*f.Name, more...)
	if !first && !f.Name.Repeats() && !slices.ContainsFunc(*f.Name, func(a Attribute) bool { return !Classic(a.Type) }) {
		*f.Name = f.Name.Sorted()
	}
	return nil
}

func (f Flag) String() string { return f.Name.Slashed() }

// Type implements pflag.Value.
func (Flag) Type() string { return "name" }
