package yamlfile

import (
	"fmt"
	"strings"

	"github.com/goccy/go-yaml/token"
)

// checkColons refuses an item like dns:a.example in a list that is inside braces. It is one text (YAML 1.2 §7.3.3), but the decoder would
// take it for a key and a value.
func checkColons(tokens token.Tokens) error {
	var open []token.Type
	for _, t := range tokens {
		switch t.Type {
		case token.SequenceStartType, token.MappingStartType:
			open = append(open, t.Type)
		case token.SequenceEndType, token.MappingEndType:
			open = open[:max(len(open)-1, 0)]
		case token.MappingValueType:
			inList := len(open) > 0 && open[len(open)-1] == token.SequenceStartType
			if inList && joinsPlainTexts(t) {
				return fmt.Errorf("line %d: inside { }, an item with a colon needs quotes; put them around the one that begins with %.40q",
					t.Position.Line, t.Prev.Value+":")
			}
		}
	}
	return nil
}

// joinsPlainTexts reports whether a colon has text without quotes before it, and no space after it.
func joinsPlainTexts(colon *token.Token) bool {
	if colon.Prev == nil || colon.Next == nil || colon.Prev.Indicator != token.NotIndicator {
		return false
	}
	return colon.Next.Indicator == token.NotIndicator && strings.TrimLeft(colon.Next.Origin, " \t\n") == colon.Next.Origin
}
