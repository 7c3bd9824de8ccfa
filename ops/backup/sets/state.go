package sets

import (
	"cmp"
	"errors"
	"time"
)

// State is how a destination stands, as far as this node knows.
type State struct {
	Name string
	Set  string    // the newest; "": there is none
	Made time.Time // of that set
	Size int64     // in bytes

	Damage   string    // what was wrong with the database when that set was made; "": nothing
	LastGood time.Time // when the last set without damage was made
	SameDisk bool      // it would be lost with the CA, and nobody has stated that it is copied elsewhere

	Err error // why the last set could not be written, or the place not be read

	Complete  time.Time // it has every change up to this time
	UpdateErr error     // why the last update could not be sent

	ArchiveErr error // why it may lack files of the archive
}

// MaxLoss is how soon a backup must have a change.
const MaxLoss = time.Minute

// The errors of [State.Restorable], besides those of the destination.
var (
	ErrNoSet     = errors.New("no backup has been written there yet")
	ErrUnsound   = errors.New("its newest backup holds a damaged database")
	ErrBehind    = errors.New("it lacks the changes of more than a minute")
	ErrNoArchive = errors.New("it lacks part of the archive")
	ErrSameDisk  = errors.New("it is on the CA's own disk")
)

// Restorable returns nil if the destination would bring back the database after the loss of this machine, with all changes but those of
// the last [MaxLoss].
func (st State) Restorable(now time.Time) error {
	failure := cmp.Or(st.Err, st.UpdateErr)
	switch {
	case st.Err != nil, errors.Is(failure, ErrPutBack), errors.Is(failure, errEmptied):
		return failure
	case st.Set == "":
		return ErrNoSet
	case st.Damage != "":
		return ErrUnsound
	case now.Sub(st.Complete) > MaxLoss:
		return ErrBehind
	case st.ArchiveErr != nil:
		return ErrNoArchive
	case st.SameDisk:
		return ErrSameDisk
	}
	return nil
}
