// Package messages translates what the packages below the console say in English.
//
// A key of the *.ja.json files is an English text exactly as it is in the source: the form of a phrase, the format of a refusal or of an
// error, or a text without values. The translation has the same verbs, and reorders them as package fmt does, with %[2]s. A text into
// which values were already filled, such as a stored reason or a worker's message, has no key and stays in English.
//
// Tests compare the keys with the source in both directions.
package messages

import (
	"cmp"
	"embed"
	"encoding/json/v2"
	"io/fs"
	"sync"
)

//go:embed *.ja.json
var files embed.FS

var catalogue = sync.OnceValue(func() map[string]string {
	texts := map[string]string{}
	names, _ := fs.Glob(files, "*.ja.json") // it fails only for a bad pattern
	for _, name := range names {
		data, err := files.ReadFile(name)
		if err := cmp.Or(err, json.Unmarshal(data, &texts)); err != nil { // that adds to the map
			panic("messages: embedded files: " + err.Error())
		}
	}
	return texts
})

// Japanese returns the translation of a key, or any other text as it is.
func Japanese(english string) string { return cmp.Or(catalogue()[english], english) }
