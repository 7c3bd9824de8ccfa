package witness

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit/cosign"
)

// Key verifies the cosignatures of one witness.
type Key = cosign.Key

// Witness is a witness from the configuration file.
type Witness struct {
	Key *Key
	URL *url.URL // the submission prefix
}

// What a witness can answer instead of a cosignature (C2SP tlog-witness, "add-checkpoint").
var (
	ErrUnknownLog = errors.New("it does not know this audit log, or has no key for it (status 404)")
	ErrUnknownKey = errors.New("it knows none of the keys that have signed the checkpoint (status 403)")

	errInconsistent = errors.New("it rejects the proof (status 422)")
)

// conflictError says that the witness's last checkpoint has another size than the request assumed.
type conflictError struct{ size uint64 }

func (e conflictError) Error() string {
	return fmt.Sprintf("its last checkpoint has %d entries (status 409)", e.size)
}

// maxAnswer has room for some twenty cosignatures of ML-DSA.
const maxAnswer = 64 << 10

// addCheckpoint submits a signed note with the proof from the tree of old entries, and returns the line of the cosignature.
func (w Witness) addCheckpoint(ctx context.Context, client *http.Client, old uint64, proof tlog.TreeProof, signed string) (string, error) {
	body := fmt.Appendf(nil, "old %d\n", old)
	for _, hash := range proof {
		body = fmt.Appendf(body, "%s\n", hash)
	}
	body = fmt.Appendf(body, "\n%s", signed)

	request, err := http.NewRequestWithContext(ctx, http.MethodPost, w.URL.JoinPath("add-checkpoint").String(), bytes.NewReader(body))
	if err != nil {
		return "", err
	}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()

	answer, err := io.ReadAll(io.LimitReader(response.Body, maxAnswer))
	if err != nil {
		return "", fmt.Errorf("reading its answer: %w", err)
	}
	return w.readAnswer(response.StatusCode, string(answer), signed)
}

// readAnswer quotes nothing of the answer in its errors, because a stranger has written it.
func (w Witness) readAnswer(status int, answer, signed string) (line string, err error) {
	switch status {
	case http.StatusOK:
		return w.cosignatureIn(answer, signed)
	case http.StatusConflict:
		size, err := strconv.ParseUint(strings.TrimSuffix(answer, "\n"), 10, 63)
		if err != nil {
			return "", errors.New("it answers with status 409, but names no size")
		}
		return "", conflictError{size}
	case http.StatusNotFound:
		return "", ErrUnknownLog
	case http.StatusForbidden:
		return "", ErrUnknownKey
	case http.StatusUnprocessableEntity:
		return "", errInconsistent
	}
	return "", fmt.Errorf("it answers with status %d", status)
}

// cosignatureIn returns the line of the witness's key. Lines of other keys are dropped.
func (w Witness) cosignatureIn(lines, signed string) (string, error) {
	text, _, _ := strings.Cut(signed, "\n\n")
	text += "\n"

	// Lines that contain an empty line would make a note with another text.
	opened, err := note.Open([]byte(text+"\n"+lines), note.VerifierList(w.Key))
	if err != nil || opened.Text != text {
		return "", errors.New("its answer has no valid cosignature of the key in the configuration file")
	}
	return fmt.Sprintf("\u2014 %s %s\n", opened.Sigs[0].Name, opened.Sigs[0].Base64), nil
}

// ErrNoCheckpoint means that a witness is reachable, but does not know the log or does not show its checkpoints.
var ErrNoCheckpoint = errors.New("it shows no checkpoint of this audit log")

// LastCosigned returns the newest checkpoint of a log that the witness has cosigned, and when it did so. The log's own signatures on it are
// not verified. Witnesses need not offer this at their submission prefix (C2SP tlog-witness, "monitoring prefix").
func (w Witness) LastCosigned(ctx context.Context, client *http.Client, origin string) (signed string, at time.Time, err error) {
	address := w.URL.JoinPath(fmt.Sprintf("%x", sha256.Sum256([]byte(origin))), "checkpoint")
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address.String(), nil)
	if err != nil {
		return "", at, err
	}
	response, err := client.Do(request)
	if err != nil {
		return "", at, err
	}
	defer response.Body.Close()

	if response.StatusCode == http.StatusNotFound || response.StatusCode == http.StatusMethodNotAllowed {
		return "", at, ErrNoCheckpoint
	}

	answer, err := io.ReadAll(io.LimitReader(response.Body, maxAnswer))
	if err != nil {
		return "", at, fmt.Errorf("reading its answer: %w", err)
	}
	if at, err = w.CosignedAt(string(answer)); err != nil {
		return "", at, fmt.Errorf("its answer (status %d) is not a checkpoint with its cosignature", response.StatusCode)
	}
	return string(answer), at, nil
}

// CosignedAt verifies the witness's cosignature on a note, and returns its time.
func (w Witness) CosignedAt(signed string) (time.Time, error) {
	opened, err := note.Open([]byte(signed), note.VerifierList(w.Key))
	if err != nil {
		return time.Time{}, err
	}

	// A cosignature that verifies begins with the key's ID and the time (C2SP tlog-cosignature).
	raw, err := base64.StdEncoding.DecodeString(opened.Sigs[0].Base64)
	if err != nil {
		return time.Time{}, err
	}
	return time.Unix(int64(binary.BigEndian.Uint64(raw[4:])), 0), nil
}
