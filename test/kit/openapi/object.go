package openapi

import (
	"iter"
	"slices"

	"go.yaml.in/yaml/v4"
)

// object is a node of a YAML document, usually a mapping. It keeps the order and the style of what was written by hand.
type object struct{ *yaml.Node }

func parse(text string) object {
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(text), &document); err != nil {
		panic(err)
	}
	return object{document.Content[0]}
}

func text(s string) object { return object{&yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: s}} }

// all returns the keys and values of a mapping. Any other node has none.
func (o object) all() iter.Seq2[string, object] {
	return func(yield func(string, object) bool) {
		if o.Node == nil || o.Kind != yaml.MappingNode {
			return
		}
		for pair := range slices.Chunk(o.Content, 2) {
			if !yield(pair[0].Value, object{pair[1]}) {
				return
			}
		}
	}
}

func (o object) keys() iter.Seq[string] {
	return func(yield func(string) bool) {
		for key := range o.all() {
			if !yield(key) {
				return
			}
		}
	}
}

// get returns the value of a key, or an object without a node.
func (o object) get(key string) object {
	for name, value := range o.all() {
		if name == key {
			return value
		}
	}
	return object{}
}

func (o object) has(key string) bool { return o.get(key).Node != nil }

// fill adds a key, unless the mapping has it.
func (o object) fill(key string, value object) {
	if !o.has(key) {
		o.Content = append(o.Content, text(key).Node, value.Node)
	}
}

// ensure returns the mapping under a key, and adds an empty mapping if there is none.
func (o object) ensure(key string) object {
	o.fill(key, object{&yaml.Node{Kind: yaml.MappingNode}})
	return o.get(key)
}

// order sorts a mapping by a list of keys. Keys that the list lacks come first.
func (o object) order(keys ...string) {
	pairs := slices.Collect(slices.Chunk(o.Content, 2))
	slices.SortStableFunc(pairs, func(a, b []*yaml.Node) int { return slices.Index(keys, a[0].Value) - slices.Index(keys, b[0].Value) })
	o.Content = slices.Concat(pairs...)
}
