package sshclient

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"chancery/internal/plaintext"
	"chancery/sshca/krl"
	"chancery/sshca/sshapi"
)

// fetchKRL returns the server's list of revocations, as it is and parsed.
func (send Send) fetchKRL(ctx context.Context, query url.Values) ([]byte, *krl.List, error) {
	raw, err := send.read(ctx, sshapi.DownloadKRL.Where(query).Operation, nil)
	if err != nil {
		return nil, nil, err
	}

	// With a file that it cannot read, sshd refuses every key.
	list, err := krl.Parse(raw)
	if errors.Is(err, krl.ErrMalformed) {
		return nil, nil, errors.New("the response is not a list of revocations; is this the address of a Chancery server?")
	}
	if err != nil {
		return nil, nil, fmt.Errorf("the server's list of revocations: %w", err)
	}

	return raw, list, nil
}

// Unknown returns the entries of a list of which the server has no record, not even one that has expired.
func (send Send) Unknown(ctx context.Context, list *krl.List) ([]krl.Entry, error) {
	_, ever, err := send.fetchKRL(ctx, url.Values{sshapi.WithExpired: {"true"}})
	if err != nil {
		return nil, err
	}
	return list.Without(ever), nil
}

// updateKRL brings the list in a folder up to date. A revocation cannot be undone, but a CA that was restored from a backup may have
// lost some. This machine may then have their only record, so it keeps them.
func (send Send) updateKRL(ctx context.Context, folder string) error {
	raw, fetched, err := send.fetchKRL(ctx, nil)
	if err != nil {
		return err
	}
	if err := makeFolder(folder); err != nil {
		return err
	}

	file := filepath.Join(folder, krlFile)
	own, err := ownKRL(file)
	if err != nil {
		return fmt.Errorf("%s is kept, because it cannot be compared with the new list: %w; move it elsewhere", file, err)
	}

	// The version of a list says nothing, as a restored CA raises it with its next revocation.
	lost := own.Without(fetched)
	if len(lost) > 0 {
		if lost, err = send.Unknown(ctx, krl.Of(lost...)); err != nil {
			return err
		}
	}
	if len(lost) == 0 {
		return replace(file, raw)
	}

	// What was revoked since must reach this machine all the same.
	if len(fetched.Without(own)) > 0 {
		both := krl.Of(append(fetched.Entries(), lost...)...)
		if err := replace(file, both.Marshal(uint64(time.Now().Unix()))); err != nil {
			return err
		}
	}

	return fmt.Errorf("the server lacks %d of the revocations that this machine has, as after a restore from a backup. They are kept, "+
		"and the CA's keys are not updated. An administrator can restore them with: "+
		"chancery ssh import-krl %s (delete that file only if this machine has moved to another CA)", len(lost), plaintext.ShellQuote(file))
}

// ownKRL reads the list that a machine has. A list that is missing or damaged revokes nothing that OpenSSH could tell.
func ownKRL(file string) (*krl.List, error) {
	raw, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	list, err := krl.Parse(raw)
	if errors.Is(err, krl.ErrMalformed) {
		return new(krl.List), nil
	}
	return list, err
}
