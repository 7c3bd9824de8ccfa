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
		switch v := strings.TrimSpace(r[n]); v {
		case "", "NULL", "null", "EMPTY":
		default:
			return v
		}
	}
	return ""
}

// notation is how a table writes serials and dates, as inferred from all its rows together. For a single row of a database,
// nothing has been inferred.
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

	// The wrong base would revoke another certificate. The name of the column decides, and otherwise what the whole table shows.
	// The default is decimal, as databases of Go and Java programs store it; a serial with a letter is hexadecimal nevertheless.
	base := serial.Decimal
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

func readOnce(kind, name string, open func() (io.ReadCloser, error), handle func(string, row) error) error {
	f, err := open()
	if err != nil {
		return err
	}
	defer f.Close()

	b := bufio.NewReaderSize(textfile.Reader(f), 64<<10)
	head := peek(b)

	// Since EJBCA 7 the certificates may be in a table of their own.
	if kind == EJBCA && isDump(head) {
		return readDump(name, b, []string{"certificatedata", "base64certdata"}, handle)
	}

	start := bytes.TrimLeft(head, " \t\r\n")
	isArray := bytes.HasPrefix(start, []byte("["))
	if isArray || bytes.HasPrefix(start, []byte("{")) {
		return readJSON(kind, name, b, isArray, handle)
	}

	return readCSV(kind, name, b, handle)
}

// peek returns the beginning of a text: as much as the buffer holds, or all.
func peek(b *bufio.Reader) []byte {
	for n := 512; ; n *= 2 {
		head, err := b.Peek(min(n, b.Size()))
		if err != nil { // the text has ended
			return head
		}
		if n >= b.Size() {
			return head
		}
	}
}

func readCSV(kind, name string, r io.Reader, handle func(string, row) error) error {
	heading := func(record []string) (bool, error) {
		if !isHeading(record) {
			return false, nil
		}
		if kind == CSV {
			return true, checkColumnsKnown(record)
		}
		return true, nil
	}

	// An error of handle is returned as it is. An error of the reader gets the name of the file.
	var handleErr error
	err := table.Read(r, heading, func(line int, one map[string]string) error {
		handleErr = handle(fmt.Sprintf("%s:%d", name, line), one)
		return handleErr
	})
	switch {
	case errors.Is(err, table.ErrNoHeading):
		return fmt.Errorf("%s: %w; one column must be called serial or pem, others not_after, revoked_at, reason", name, err)
	case err != nil && handleErr == nil:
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
		return nil, fmt.Errorf("it has two fields %q that disagree about a revocation; remove the one that means something else", name)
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
	return c, r.readRevocation(t, c)
}

// readRevocation sets in c whether the certificate is revoked, when and why. A record that says so without a date is revoked from
// now on: it must not become valid again for want of a date.
func (r row) readRevocation(t *notation, c *Certificate) error {
	// The first column that has a date gives it. The column "revoked" may have yes or no instead.
	status := unsaid
	var at time.Time
	for _, name := range revokedColumns {
		text := r.first(name)
		if text == "" || !at.IsZero() {
			continue
		}
		if s, known := statusWords[table.Column(text)]; name == "revoked" && known {
			status = s
			continue
		}

		var err error
		if at, err = t.dates.read(text); err != nil {
			return fmt.Errorf("revocation time: %w", err)
		}
	}

	// A status that cannot be read is tolerated if the column "revoked" has decided, and in the records of step-ca.
	stated, err := r.status()
	statusNeeded := status == unsaid && t.kind != StepCA
	if err != nil && statusNeeded {
		return err
	}
	contradicts := status == good && stated == revokedNow
	if contradicts && t.kind == CSV {
		return errors.New("its column revoked says no, but its status says revoked; remove the column that means something else")
	}

	if status < revokedNow {
		status = max(status, stated)
	}

	// An active certificate of EJBCA may have a date: it was released from a hold, and has the reason removeFromCRL for the delta CRL.
	why := r.first(reasonColumns...)
	noRevocation := why == "-1" || why == "8"
	activeInEJBCA := t.kind == EJBCA && status != revokedNow
	undated := at.IsZero()
	switch {
	case activeInEJBCA && noRevocation:
		return nil
	case status == good:
		return checkGood(t.kind, at, why)
	case undated && status == unsaid:
		return r.checkNoSignOfRevocation(t.kind, why)
	case undated:
		// The date is an hour ago, because clocks differ, and the server refuses a revocation that is dated in the future.
		c.Undated = true
		at = time.Now().UTC().Add(-time.Hour).Truncate(time.Second)
	}

	c.RevokedAt = at
	reason, err := readReason(why)
	if err != nil {
		return err
	}
	c.Reason = reason

	// A hold can be released, so a permanent reason wins over a status that says hold.
	if status == heldNow && !isPermanent(why) {
		c.Reason = certificateHold
	}

	return nil
}

// checkGood refuses a record whose status is good, but whose date or reason says that it is revoked. For cfssl only the status counts.
func checkGood(kind string, revokedAt time.Time, why string) error {
	switch {
	case kind == CFSSL:
		return nil
	case !revokedAt.IsZero():
		return fmt.Errorf("its status is good, but it was revoked on %s", revokedAt.Format(time.DateOnly))
	case kind == CSV && isPermanent(why):
		return fmt.Errorf("its status is good, but it has the reason %.40q for a revocation", why)
	}
	return nil
}

// checkNoSignOfRevocation refuses a row of a CSV that has neither a status nor a date, but says why or by whom it was revoked.
func (r row) checkNoSignOfRevocation(kind, why string) error {
	if kind != CSV {
		return nil
	}
	if why != "" && why != "-1" {
		return fmt.Errorf("it has the reason %.40q for a revocation, but neither its date nor the status revoked", why)
	}
	if by := r.first("revokedby", "revokedbyuser"); !isPlaceholder(by) {
		return fmt.Errorf("it says that %.40q revoked it, but has neither a revocation date nor the status revoked", by)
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

	c.Serial = x.SerialNumber.Bytes()
	c.NotAfter = x.NotAfter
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
