package rest

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"chancery/web"
	"chancery/web/problem"
)

// fullTile is the number of hashes or entries in a full tile (C2SP tlog-tiles).
const fullTile = 256

// tile handles GET /ledger/tile/<level>/<n>[.p/<w>] and /ledger/tile/entries/<n>[.p/<w>] (C2SP tlog-tiles), for callers who may see the
// audit log: entries reveal what was signed, and so does their number. What is served never changes, but no shared cache may keep it.
func (s *AuditLogHandlers) tile(c web.Context) error {
	kind, n, w, ok := parseTile(c.Param("*"))
	if !ok {
		return problem.New(problem.NotFound,
			"%s is not a tile; write LEVEL/N or entries/N, N in groups of three digits as x001/234, and .p/W after it for the first W of "+
				"a tile that is not full", problem.Quote(c.Param("*"))).At("", "path")
	}

	var body []byte
	var err error
	if kind == "entries" {
		body, err = s.AuditLog.Entries(c.Request().Context(), n, w)
	} else {
		level, _ := strconv.Atoi(kind) // parseTile has validated it
		body, err = s.AuditLog.Tile(c.Request().Context(), level, n, w)
	}
	if err != nil {
		return err
	}

	c.Response().Header().Set("Content-Type", "application/octet-stream")
	c.Response().Header().Set("Cache-Control", "private, max-age=31536000, immutable")
	if c.Request().Method == http.MethodHead {
		c.Response().Header().Set("Content-Length", strconv.Itoa(len(body)))
		return c.NoContent(http.StatusOK)
	}

	_, err = c.Response().Write(body)
	return err
}

// parseTile parses the canonical path of a tile. kind is "entries" or a level.
func parseTile(path string) (kind string, n, w uint64, ok bool) {
	kind, rest, _ := strings.Cut(path, "/")
	if kind != "entries" && (len(kind) != 1 || kind[0] < '0' || kind[0] > '7') {
		return "", 0, 0, false
	}

	number, width, partial := strings.Cut(rest, ".p/")
	w = fullTile
	if partial {
		var err error
		if w, err = strconv.ParseUint(width, 10, 8); err != nil || w == 0 || width != strconv.FormatUint(w, 10) {
			return "", 0, 0, false
		}
	}

	groups := strings.Split(number, "/")
	if len(groups) > 6 { // 2^63 entries have fewer tiles than 10^18
		return "", 0, 0, false
	}

	for i, g := range groups {
		if i < len(groups)-1 {
			if g, ok = strings.CutPrefix(g, "x"); !ok {
				return "", 0, 0, false
			}
		}

		digits, err := strconv.ParseUint(g, 10, 16)
		if err != nil || len(g) != 3 {
			return "", 0, 0, false
		}
		n = n*1000 + digits
	}

	return kind, n, w, tileNumber(n) == number
}

// tileNumber writes a number as C2SP tlog-tiles does: groups of three digits, all but the last prefixed with x.
func tileNumber(n uint64) string {
	s := fmt.Sprintf("%03d", n%1000)
	for n /= 1000; n > 0; n /= 1000 {
		s = fmt.Sprintf("x%03d/%s", n%1000, s)
	}
	return s
}
