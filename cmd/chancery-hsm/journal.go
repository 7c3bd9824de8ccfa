package main

import (
	"bufio"
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"chancery/hsmstore/journal"
	"chancery/hsmstore/worker/service"
	"chancery/internal/exit"
	"chancery/internal/period"
	"chancery/internal/plaintext"
	"chancery/internal/serial"
)

// search selects uses in the journals. Its zero value selects all.
type search struct {
	since, until      time.Time
	key, name, digest string
	serial            string
	asJSON            bool
}

func (s *search) flags(flags *flag.FlagSet) {
	flags.Func("since", "", func(text string) (err error) {
		s.since, err = period.ParseSince(text, time.Now())
		return err
	})
	flags.Func("until", "", func(text string) (err error) {
		s.until, err = period.ParseUntil(text, time.Now())
		return err
	})
	flags.StringVar(&s.key, "key", "", "")
	flags.StringVar(&s.name, "name", "", "")
	flags.StringVar(&s.serial, "serial", "", "")
	flags.StringVar(&s.digest, "digest", "", "")
	flags.BoolVar(&s.asJSON, "json", false, "")
}

func (s *search) selects(u journal.Use) bool {
	inPeriod := !u.Time.Before(s.since) && (s.until.IsZero() || !u.Time.Truncate(time.Second).After(s.until))
	hasKey := s.key == "" || strings.EqualFold(u.KeyName, s.key)
	hasName := strings.Contains(strings.ToLower(strings.Join(u.Names, " ")), strings.ToLower(s.name))
	hasDigest := s.digest == "" || strings.Contains(fmt.Sprintf("%x %x %s", u.Digest[:], u.Digests, u.Names), strings.ToLower(s.digest))
	return inPeriod && hasKey && hasName && hasDigest && s.hasSerial(u)
}

// hasSerial compares the serial number in any of its usual spellings.
func (s *search) hasSerial(u journal.Use) bool {
	if s.serial == "" || s.serial == u.Serial {
		return true
	}

	wanted, _ := serial.Parse(s.serial) // check has refused any other
	recorded, _ := hex.DecodeString(u.Serial)
	return len(recorded) > 0 && (slices.Equal(recorded, wanted.Octets) || slices.Equal(recorded, wanted.Decimal))
}

func (s *search) check() error {
	if _, err := serial.Parse(s.serial); err != nil && s.serial != "" {
		return fmt.Errorf("--serial: %w", err)
	}
	if strings.Trim(strings.ToLower(s.digest), "0123456789abcdef") != "" {
		return errors.New("--digest must be in hex, without a prefix or a file name")
	}
	if !s.until.IsZero() && s.until.Before(s.since) {
		return errors.New("--until is before --since")
	}
	return nil
}

// list prints the selected uses of each HSM, oldest first, and then verifies the journals' hash chains.
func (s *search) list(settings *service.Settings) error {
	if err := s.check(); err != nil {
		return exit.With(exit.Usage, err)
	}
	if err := becomeOwner(settings.Folder); err != nil {
		return err
	}
	paths, err := journal.InFolder(settings.Folder.Journals())
	if err != nil {
		return err
	}

	out := bufio.NewWriter(os.Stdout)
	var failures []error
	found := false
	oldest := time.Now()
	for _, hsm := range slices.Sorted(maps.Keys(paths)) {
		_, err := journal.Scan(paths[hsm], 0, journal.Visitor{Use: func(_ uint64, u journal.Use) {
			u.HSM = hsm
			if !u.Time.IsZero() && u.Time.Before(oldest) {
				oldest = u.Time
			}
			if s.selects(u) {
				found = true
				s.print(out, u)
			}
		}})
		failures = append(failures, err, journal.Check(paths[hsm]))
	}

	err = errors.Join(append(failures, out.Flush())...)
	if errors.Is(err, journal.ErrDamaged) {
		return exit.With(exit.Verify, err)
	}
	if err == nil && !found {
		fmt.Fprintf(os.Stderr, "No key use matches in this node's journals, which go back to %s. "+
			"Key names and serial numbers must be complete. A file has its own digest here only if it was signed as CMS or as a digest; "+
			"for other formats, search by --key and --since.\n", oldest.UTC().Format(time.RFC3339))
	}
	return err
}

// print leaves errors to the Flush of its writer.
func (s *search) print(w io.Writer, u journal.Use) {
	if !s.asJSON {
		printUse(w, "", u)
		return
	}

	text, _ := json.Marshal(u) // it has only plain values
	fmt.Fprintln(w, plaintext.ShowControls(string(text)))
}

func printUse(w io.Writer, indent string, u journal.Use) {
	if u.Kind == "" {
		fmt.Fprintf(w, "%s%-20s  %s  entry %d  digest %x, recorded without details\n", indent, "-", u.HSM, u.Intent, u.Digest[:])
		return
	}

	line := fmt.Sprintf("%s  %s  entry %d  %s  %s", u.Time.Format(time.RFC3339), u.HSM, u.Intent, u.Summary(), strings.Join(u.Names, " "))
	fmt.Fprintf(w, "%s%s\n", indent, plaintext.Visible(strings.TrimSpace(line)))
}
