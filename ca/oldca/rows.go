package oldca

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"chancery/internal/certfile"
	"chancery/internal/serial"
	"chancery/internal/table"
	"chancery/internal/textfile"
)

// row is a record by the names of its columns, as [table.Column] writes them.
type row map[string]string

// first returns the first non-empty value of the given columns.
func (r row) first(names ...string) string {
	for _, n := range names {
		if v := strings.TrimSpace(r[n]); v != "" && v != "NULL" && v != "null" && v != "EMPTY" {
			return v
		}
	}
	return ""
}

// notation is the notation inferred from all rows together. The zero value is for rows of a database.
type notation struct {
	kind    string
	serials serial.Column
	dates   dates
}

// observe notes how a row is written.
func (t *notation) observe(r row) {
	if r.first(certificateColumns...) == "" {
		if s := r.first(serialColumns...); s != "" {
			t.serials.Add(s)
		}
	}
	for _, columns := range [][]string{endColumns, revokedColumns} {
		for _, c := range columns {
			t.dates.observe(r[c])
		}
	}
}

// serial reads the serial of a row into c.
func (t *notation) serial(r row, c *Certificate) (err error) {
	text := r.first(serialColumns...)
	base := serial.Decimal // as databases of Go and Java programs store it; one with a letter is hexadecimal nevertheless
	switch {
	case text == "":
		return errors.New("it has neither a certificate nor a serial")
	case r.first("serialdecimal", "serialnumberdecimal", "decimalserial") == text:
	case r.first("serialhex", "serialnumberhex", "hexserial") == text:
		base = serial.Hexadecimal
	case t.kind == CSV:
		base = t.serials.Base()
		c.MayBeDecimal = base == serial.Hexadecimal && !t.serials.Letters()
	case t.kind == EJBCA && t.serials.Letters(): // as its web pages export it
		base = serial.Hexadecimal
	}

	if base == serial.Unknown {
		return fmt.Errorf(
			"cannot determine whether the serial %.50s is decimal or hexadecimal; name the column serial_decimal or serial_hex", text)
	}

	c.Serial, err = serial.ParseAs(base, text)
	return err
}

// readRows reads CSV with a heading, or JSON: objects in an array or one after the other. It reads them twice: first
// all of them are inspected, to see how serials and dates are written.
func readRows(kind, name string, open func() (io.ReadCloser, error), yield Yield) error {
	t := &notation{kind: kind}
	err := readOnce(kind, name, open, func(_ string, one row) error {
		if one != nil {
			t.observe(one)
		}
		return nil
	})
	if err != nil {
		return err
	}

	if err := t.dates.check(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}

	return readOnce(kind, name, open, func(where string, one row) error { return one.yield(t, where, yield) })
}

func readOnce(kind, name string, open func() (io.ReadCloser, error), take func(string, row) error) error {
	f, err := open()
	if err != nil {
		return err
	}
	defer f.Close()

	b := bufio.NewReaderSize(textfile.Reader(f), 64<<10)
	head := peek(b)
	if kind == EJBCA && isDump(head) { // since version 7 the certificates may be in a table of their own
		return readDump(name, b, []string{"certificatedata", "base64certdata"}, take)
	}
	if t := bytes.TrimLeft(head, " \t\r\n"); len(t) > 0 && (t[0] == '{' || t[0] == '[') {
		return readJSON(kind, name, b, t[0] == '[', take)
	}

	return readCSV(kind, name, b, take)
}

// peek returns the beginning of a text: as much as the buffer holds, or all.
func peek(b *bufio.Reader) []byte {
	for n := 512; ; n *= 2 {
		head, err := b.Peek(min(n, b.Size()))
		if err != nil || n >= b.Size() {
			return head
		}
	}
}

func readCSV(kind, name string, r io.Reader, take func(string, row) error) error {
	heading := func(record []string) (bool, error) {
		if !isHeading(record) {
			return false, nil
		}
		if kind == CSV {
			return true, unknownRevocation(record)
		}
		return true, nil
	}

	var taken error
	err := table.Read(r, heading, func(line int, one map[string]string) error {
		taken = take(fmt.Sprintf("%s:%d", name, line), one)
		return taken
	})
	switch {
	case errors.Is(err, table.ErrNoHeading):
		return fmt.Errorf("%s: %w; one column must be called serial or pem, others not_after, revoked_at, reason", name, err)
	case err != nil && taken == nil:
		return fmt.Errorf("%s: %w", name, err)
	}

	return err
}

// Row reads one row of a table by the names of its columns.
func Row(kind, where string, columns map[string]any, yield Yield) error {
	return flatten(kind, columns).yield(&notation{kind: kind}, where, yield)
}

func (r row) yield(t *notation, where string, yield Yield) error {
	c, err := r.certificate(t)
	if err != nil {
		return yield(nil, &Mistake{where, err.Error()})
	}
	c.Where = where
	return yield(c, nil)
}

func (r row) certificate(t *notation) (c *Certificate, err error) {
	if r == nil {
		return nil, errors.New("it has a different number of fields from the header")
	}
	if name := r[disputed]; name != "" {
		return nil, fmt.Errorf("it has two members %q that disagree about a revocation; remove the one that means something else", name)
	}

	c = &Certificate{}
	if text := r.first(certificateColumns...); text != "" {
		if c.DER, err = derOf(text); err == nil {
			err = c.complete()
		}
	} else {
		err = t.serial(r, c)
	}
	if err != nil {
		return nil, err
	}

	if c.NotAfter.IsZero() {
		if c.NotAfter, err = t.dates.read(r.first(endColumns...)); err != nil {
			return nil, fmt.Errorf("expiry time: %w", err)
		}
	}

	c.CA = strings.ToLower(r.first("cafingerprint"))
	return c, r.revocation(t, c)
}

// revocation reads whether a certificate is revoked, when and why. A record that says so without a date is revoked from now
// on: it must not become valid again for want of a date.
func (r row) revocation(t *notation, c *Certificate) error {
	status := unsaid
	var at time.Time
	for _, name := range revokedColumns {
		text := r.first(name)
		if text == "" || !at.IsZero() {
			continue
		}
		if s, known := standings[table.Column(text)]; name == "revoked" && known { // yes or no
			status = s
			continue
		}

		var err error
		if at, err = t.dates.read(text); err != nil {
			return fmt.Errorf("revocation time: %w", err)
		}
	}

	stated, err := r.standing()
	if err != nil && status == unsaid && t.kind != StepCA {
		return err
	}
	if status == good && stated == revokedNow && t.kind == CSV {
		return errors.New("its column revoked says no, but its status says revoked; remove the column that means something else")
	}

	if status < revokedNow {
		status = max(status, stated)
	}

	why := r.first(reasonColumns...)
	switch {
	// one that is active may have a date: it was released from a hold, for the delta CRL (removeFromCRL, 8)
	case t.kind == EJBCA && status != revokedNow && (why == "-1" || why == "8"):
		return nil
	case status == good && t.kind == CSV && at.IsZero() && isPermanent(why):
		return fmt.Errorf("its status is good, but it has the reason %.40q for a revocation", why)
	case status == good && (t.kind == CFSSL || at.IsZero()):
		return nil
	case status == good:
		return fmt.Errorf("its status is good, but it was revoked on %s", at.Format(time.DateOnly))
	case at.IsZero() && status == unsaid:
		if t.kind == CSV && why != "" && why != "-1" {
			return fmt.Errorf("it has the reason %.40q for a revocation, but neither its date nor the status revoked", why)
		}
		if by := r.first("revokedby", "revokedbyuser"); t.kind == CSV && !isNothing(by) {
			return fmt.Errorf("it says that %.40q revoked it, but has neither a revocation date nor the status revoked", by)
		}
		return nil
	case at.IsZero():
		// clocks differ, and no revocation may be dated in the future
		c.Undated, at = true, time.Now().UTC().Add(-time.Hour).Truncate(time.Second)
	}

	c.RevokedAt = at
	reason, err := readReason(why)
	if err != nil {
		return err
	}
	c.Reason = reason
	if status == heldNow && !isPermanent(why) { // a hold could be released
		c.Reason = 6
	}

	return nil
}

// complete fills in the fields that the certificate itself provides.
func (c *Certificate) complete() error {
	x, err := certfile.Parse(c.DER)
	switch {
	case certfile.HasNegativeSerial(c.DER):
		return fmt.Errorf(
			"its certificate (%s) has a serial that is not positive, which no CRL of RFC 5280 (§4.1.2.2) can name; replace it",
			certfile.Identify(c.DER))
	case err != nil:
		return fmt.Errorf("its certificate (%s) cannot be read: %w", certfile.Identify(c.DER), err)
	}

	c.Serial, c.NotAfter = x.SerialNumber.Bytes(), x.NotAfter
	return nil
}

// derOf reads a certificate as PEM or base64.
func derOf(text string) ([]byte, error) {
	text = strings.ReplaceAll(text, `\n`, "\n")
	if strings.Contains(text, "-----BEGIN ") {
		all, err := certfile.Certificates([]byte(text))
		if err != nil {
			return nil, fmt.Errorf("its certificate: %w", err)
		}
		return all[0], nil
	}

	der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(text), ""))
	if err != nil {
		return nil, errors.New("its certificate is neither PEM nor base64")
	}

	return der, nil
}
