package service

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"time"

	"chancery/hsmstore/protocol/sopins"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/internal/pause"
)

// sweepInterval is how often the service looks for SO PINs.
const sweepInterval = 2 * time.Second

// watchSOPINs removes supplied SO PINs and lists all others, until ctx is done.
func (s *service) watchSOPINs(ctx context.Context) {
	var logged string
	for {
		if err := s.sweepSOPINs(time.Now()); err != nil && err.Error() != logged {
			logged = err.Error()
			s.log.Error("an SO PIN may have been left on this machine", "err", err)
		}
		if pause.For(ctx, sweepInterval) != nil {
			return
		}
	}
}

func (s *service) sweepSOPINs(now time.Time) error {
	// The server can withhold the end of a request, but it cannot stop the clock.
	isOver := func(l sopins.Lease) bool {
		request, _ := spentapprovals.Of(s.folder).Request(l.Request) // after an error, the time decides
		return request.HasEnded() || now.After(l.Until)
	}

	settings, _ := s.reload() // a request for a process logs the error
	stray, failure := settings.sweepSOPINs(isOver)

	listed, err := sopins.ReadStray(s.folder)
	if err == nil && slices.Equal(listed, stray) {
		return failure
	}
	return errors.Join(failure, sopins.WriteStray(s.folder, stray))
}

// RemoveSuppliedSOPINs comes before [Settings.Check], because the ceremonies of an earlier run are over.
func (s *Settings) RemoveSuppliedSOPINs() error {
	_, err := s.sweepSOPINs(func(sopins.Lease) bool { return true })
	return err
}

// sweepSOPINs removes the PINs whose leases are over, and returns those that have no lease.
func (s *Settings) sweepSOPINs(isOver func(sopins.Lease) bool) (stray []sopins.Stray, failure error) {
	for _, token := range slices.Concat(s.listed.HSM.Members, s.listed.HSM.Backups) {
		file, isFile := strings.CutPrefix(token.SOPIN, "file:")
		if !isFile {
			continue
		}

		// The PIN is looked at on both sides of the lease, because a command may supply or remove it at this moment.
		wasReadable := s.credentials().Readable(token.SOPIN)
		leased, err := sopins.RemoveIf(file, isOver)
		isReadable := s.credentials().Readable(token.SOPIN)

		if outOfReach := errors.Is(err, fs.ErrPermission) && !isReadable; !outOfReach {
			failure = errors.Join(failure, err)
		}
		if wasReadable && isReadable && !leased {
			stray = append(stray, sopins.Stray{HSM: token.Name, File: file})
		}
	}
	return stray, failure
}
