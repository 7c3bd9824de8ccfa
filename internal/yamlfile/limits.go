package yamlfile

import (
	"fmt"

	"github.com/goccy/go-yaml/ast"
)

const (
	maxDepth  = 100
	maxValues = 100_000 // after each alias was replaced by what it stands for
	valueSize = 100     // bytes of a long string that count as one more value
)

// tooDeep returns the offset at which brackets, or the dashes of one line, nest lists and maps too deeply, or -1. Nesting by
// indentation needs a file that grows quadratically with depth.
func tooDeep(b []byte) int {
	brackets, dashes, begins := 0, 0, true // begins: nothing but dashes precedes in this line
	quote := byte(0)
	for i, c := range b {
		if quote != 0 {
			if c == quote && (quote == '\'' || b[i-1] != '\\') || c == '\n' {
				quote = 0
			}
			continue
		}
		switch c {
		case '\n':
			dashes, begins = 0, true
		case ' ', '\t':
		case '-', '?':
			if begins {
				dashes++
			}
		case '[', '{':
			brackets++
			begins = false
		case ']', '}':
			brackets = max(brackets-1, 0)
			begins = false
		case '"', '\'':
			if i == 0 || b[i-1] == ' ' || b[i-1] == '[' || b[i-1] == '{' || b[i-1] == ',' || b[i-1] == '\n' {
				quote = c
			}
			begins = false
		default:
			begins = false
		}
		if brackets > maxDepth || dashes > maxDepth {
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
		return 0, fmt.Errorf("line %d: lists and maps are nested more than %d deep", at, maxDepth)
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
		err = fmt.Errorf("line %d: its aliases expand to more than %d values", at, maxValues)
	}
	return sum, err
}
