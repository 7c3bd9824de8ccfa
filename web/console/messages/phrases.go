package messages

import (
	"cmp"
	_ "embed" // for the catalogue
	"encoding/json/v2"
	"sync"
)

//go:embed phrases/ja.json
var phrasesFile []byte

// japaneseForms has the translation of each form of package phrase. These come apart from their values, so they need not be recognized.
var japaneseForms = sync.OnceValue(func() (forms map[string]string) {
	if err := json.Unmarshal(phrasesFile, &forms); err != nil {
		panic("messages: embedded files: " + err.Error())
	}
	return forms
})

// JapaneseForm translates the form of a phrase. A form that it does not know stays as it is.
func JapaneseForm(english string) string { return cmp.Or(japaneseForms()[english], english) }
