package auditlog

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"net/http"
	"strconv"
	"strings"

	"chancery/audit"
	"chancery/web/console/kit"
)

// The path from an entry to the root of a signed checkpoint is drawn on the server, so that it needs no script: a column of
// hashes, each with its sibling from the proof.

// inclusion is the drawing.
type inclusion struct {
	Height int
	Boxes  []hashBox
	Lines  []hashLine
	Size   string // entries that the checkpoint covers
	Root   string
	Right  bool // the path ends at the signed root
}

type hashBox struct {
	X, Y int
	Kind string // way, beside or root: a class of the style sheet
	Hash string // its beginning
	Text string // what it stands for
	Full string
}

type hashLine struct{ X1, Y1, X2, Y2 int }

// The layout of the drawing.
const (
	boxWidth  = 150
	boxHeight = 40
	rowHeight = 64
	middle    = 245 // left edge of the path
	left      = 10
	right     = 480
)

// drawInclusion draws the proof of an entry; nil: no checkpoint covers it yet.
func (h *Handlers) drawInclusion(ctx context.Context, v *kit.View, index uint64) (*inclusion, error) {
	text, err := h.AuditLog.CosignedProof(ctx, index)
	if errors.Is(err, audit.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	p, err := audit.ParseProof(text)
	if err != nil {
		return nil, err
	}

	_, size, err := checkpointHead(p.Note)
	if err != nil {
		return nil, err
	}
	steps, err := p.Path(size)
	if err != nil {
		return nil, err
	}

	out := &inclusion{Height: rowHeight*len(steps) + boxHeight + 10, Size: kit.Thousands(size)}
	box := func(x, row int, kind, text string, hash [32]byte) {
		full := hex.EncodeToString(hash[:])
		out.Boxes = append(out.Boxes, hashBox{X: x, Y: 5 + row*rowHeight, Kind: kind, Hash: full[:12] + "…", Text: text, Full: full})
	}
	node := audit.LeafHash(p.Raw)
	box(middle, len(steps), "way", v.Lang.Text("entry.heading", index), node)

	for i, s := range steps {
		row := len(steps) - i // of the two sibling hashes
		x := right
		if s.Left {
			x = left
		}

		what := v.Lang.Text("inclusion.one", s.From)
		if s.To-s.From > 1 {
			what = v.Lang.Text("inclusion.some", s.From, s.To-1)
		}
		box(x, row, "beside", what, s.Beside)
		node = s.Node
		kind, text := "way", ""
		if i == len(steps)-1 {
			kind, text = "root", v.Lang.Text("ledger.root")
		}
		box(middle, row-1, kind, text, node)

		top, bottom := 5+(row-1)*rowHeight+boxHeight, 5+row*rowHeight
		out.Lines = append(out.Lines, hashLine{middle + boxWidth/2, top, middle + boxWidth/2, bottom},
			hashLine{middle + boxWidth/2, top, x + boxWidth/2, bottom})
	}

	out.Root = hex.EncodeToString(node[:])
	lines := strings.SplitN(p.Note, "\n", 4)
	out.Right = len(lines) == 4 && lines[2] == base64.StdEncoding.EncodeToString(node[:])
	return out, nil
}

// bundle is GET /console/ledger/{index}/proof.json: the proof with what chancery-verify needs.
func (h *Handlers) bundle(w http.ResponseWriter, r *kit.Request) error {
	index, err := h.pathIndex(r)
	if err != nil {
		return err
	}

	bundle, err := h.AuditLog.Bundle(r.Context(), index)
	if errors.Is(err, audit.ErrProofPending) || errors.Is(err, audit.ErrNotFound) {
		return kit.Failure{Status: http.StatusServiceUnavailable, Text: "error.noProof", RetryAfter: 2}
	}
	if err != nil {
		return err
	}
	return kit.Download(w, "application/json", bundleName(index), bundle)
}

func bundleName(index uint64) string { return "entry-" + strconv.FormatUint(index, 10) + ".proof.json" }
