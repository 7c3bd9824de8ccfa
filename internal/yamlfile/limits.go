package yamlfile

import (
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/token"

	"chancery/internal/phrase"
)

const (
	maxDepth  = 100
	maxValues = 100_000 // after each alias was replaced by what it stands for
	valueSize = 100     // bytes of a long string that count as one more value
)

// marks are the characters of YAML's syntax (YAML 1.2 §5.3). There is a mark between any two values.
const marks = "-?:,[]{}#&*!|>'\"%\n"

// maxMarks bounds the memory of the scanner, which needs some hundred bytes for each token.
const maxMarks = 100_000

// scan returns the tokens of a text, unless scanning or parsing it would take too much time or memory.
func scan(text []byte) (token.Tokens, error) {
	allowed := upToMaxMarks(text)

	tokens := lexer.Tokenize(string(allowed))
	if err := checkShape(tokens); err != nil {
		return nil, err
	}

	if len(allowed) < len(text) {
		line, _ := lineAndColumn(text, len(allowed))
		return nil, phrase.Errorf("line %d: it has more than %d line breaks and punctuation marks", line, maxMarks)
	}
	return tokens, nil
}

// upToMaxMarks returns the beginning of a text that has at most [maxMarks]. Marks in comments and quotes count too, so none is hidden.
func upToMaxMarks(text []byte) []byte {
	count := 0
	for at, c := range text {
		if strings.IndexByte(marks, c) >= 0 {
			count++
		}
		if count > maxMarks {
			return text[:at]
		}
	}
	return text
}

// maxKeys bounds the time of the parser, which grows with the square of the keys in a map.
const maxKeys = 5000

// maxPathBytes bounds the memory of the parser, which stores with each value the path of all keys above it.
const maxPathBytes = 64 << 20

// checkShape refuses tokens for which the parser would need too much time or memory, which grow with the square of the depth.
// It counts on the parser's own tokens, so that no comment, quote or block of text can hide a level.
func checkShape(tokens token.Tokens) error {
	var open nesting
	longestKey, pathBytes := 0, 0
	var previous *token.Token

	for _, t := range tokens {
		if t.Type == token.CommentType {
			continue
		}
		if t.Type == token.MappingValueType && previous != nil {
			longestKey = max(longestKey, len(previous.Value))
		}
		open.follow(previous, t)
		previous = t

		if len(open.levels) > maxDepth {
			return errTooDeep(t.Position.Line)
		}
		if open.keys > maxKeys {
			return phrase.Errorf("line %d: it has more than %d keys; write so large a policy as JSON", t.Position.Line, maxKeys)
		}

		pathBytes += len(open.levels) * longestKey
		if pathBytes > maxPathBytes {
			return phrase.Errorf("line %d: its keys are too long for so many values", t.Position.Line)
		}
	}
	return nil
}

func errTooDeep(line int) error {
	return phrase.Errorf("line %d: lists and maps are nested more than %d deep", line, maxDepth)
}

// nesting follows the lists and maps that are open at a token.
type nesting struct {
	levels     []level
	nodeColumn int // where the current key or value begins, with its anchor and tag
	keys       int // of all maps so far
}

// level is an open list, map or entry.
type level struct {
	openedBy token.Type
	column   int
}

func (l level) isBracket() bool {
	return l.openedBy == token.SequenceStartType || l.openedBy == token.MappingStartType
}

func (n *nesting) follow(previous, t *token.Token) {
	if previous == nil || previous.Position.Line != t.Position.Line || previous.Indicator == token.BlockStructureIndicator {
		n.nodeColumn = t.Position.Column
	}

	switch t.Type {
	case token.SequenceStartType, token.MappingStartType:
		n.levels = append(n.levels, level{openedBy: t.Type})

	case token.SequenceEndType, token.MappingEndType:
		if bracket := n.lastBracket(); bracket >= 0 {
			n.levels = n.levels[:bracket]
		}

	case token.CollectEntryType:
		bracket := n.lastBracket()
		if bracket < 0 {
			return
		}
		if n.levels[len(n.levels)-1].openedBy == token.MappingStartType { // a key without a colon, as in {a, b}
			n.keys++
		}
		n.levels = n.levels[:bracket+1]

	case token.SequenceEntryType, token.MappingKeyType, token.MappingValueType:
		// Outside brackets, an entry ends the entries that began in its column or further right.
		if n.lastBracket() < 0 {
			n.levels = slices.DeleteFunc(n.levels, func(l level) bool { return l.column >= n.nodeColumn })
		}
		n.levels = append(n.levels, level{openedBy: t.Type, column: n.nodeColumn})
		if t.Type != token.SequenceEntryType {
			n.keys++
		}
	}
}

// lastBracket returns the index of the innermost open bracket, or -1.
func (n *nesting) lastBracket() int {
	for i, l := range slices.Backward(n.levels) {
		if l.isBracket() {
			return i
		}
	}
	return -1
}

// checkExpandedSize refuses a document that is large or deep once each alias is replaced by what it stands for: aliases of
// aliases multiply.
func checkExpandedSize(file *ast.File) error {
	m := valueCounter{anchors: map[string]int{}}
	for _, doc := range file.Docs {
		if _, err := m.values(doc.Body, 0); err != nil {
			return err
		}
	}
	return nil
}

type valueCounter struct{ anchors map[string]int } // the values of what has an anchor

func (m *valueCounter) values(n ast.Node, depth int) (sum int, err error) {
	if n == nil {
		return 0, nil
	}

	at := n.GetToken().Position.Line
	if depth > maxDepth {
		return 0, errTooDeep(at)
	}

	sum = 1 + len(n.GetToken().Value)/valueSize
	add := func(some ...ast.Node) {
		for _, one := range some {
			if err != nil {
				return
			}
			var more int
			more, err = m.values(one, depth+1)
			sum += more
		}
	}

	switch n := n.(type) {
	case *ast.AnchorNode:
		add(n.Value)
		m.anchors[n.Name.GetToken().Value] = sum
	case *ast.AliasNode:
		sum += m.anchors[n.Value.GetToken().Value]
	case *ast.MappingNode:
		for _, v := range n.Values {
			add(v)
		}
	case *ast.MappingValueNode:
		add(n.Key, n.Value)
	case *ast.MappingKeyNode:
		add(n.Value)
	case *ast.SequenceNode:
		add(n.Values...)
	case *ast.LiteralNode:
		add(n.Value)
	case *ast.TagNode:
		add(n.Value)
	}

	if err == nil && sum > maxValues {
		err = phrase.Errorf("line %d: its aliases expand to more than %d values", at, maxValues)
	}

	return sum, err
}
