// Package bodies is the one budget for the memory and disk space that request bodies use (P10).
//
// A body of up to [Small] bytes is free, because the limit on requests in progress bounds such bodies. A listener reads any other body
// through a [Body], which it opens once it has authorized the caller and closes when it has answered.
//
// The budget is shared by dynamic thresholds, as the buffer of a switch is (Choudhury and Hahne, 1998): a caller may hold half of what the
// others leave. Many requests of one caller get no more than half, and a busy server keeps capacity for a newcomer. The pods and jobs of
// one login role count as one caller, because their number is not ours to choose, and they share that half by the same rule.
package bodies

import (
	"strings"
	"time"

	"chancery/admin"
	"chancery/ca/clienterror"
)

// Small is the size in bytes up to which a body takes nothing of the budget.
const Small = 64 << 10

// Size is what requests may hold together.
type Size struct {
	Memory int64 // in bytes
	Disk   int64 // in bytes
	Files  int64
}

// Limits are the sizes of a [Budget].
type Limits struct {
	// WithRole is for routes that need a permission, such as signing. WithoutRole is for routes that any credential may use, such as
	// verification, so that these cannot take the capacity of the others.
	WithRole, WithoutRole Size
	// Wait is how long a request waits for capacity before it is refused.
	Wait time.Duration
}

// DefaultLimits returns the limits that the manual states, for files of at most maxFile bytes. The smallest share, which is a
// quarter, has room for the largest file.
func DefaultLimits(maxFile int64) Limits {
	return Limits{
		WithRole:    Size{Memory: 128 << 20, Disk: 8 * maxFile, Files: 128},
		WithoutRole: Size{Memory: 32 << 20, Disk: 4 * maxFile, Files: 64},
		Wait:        3 * time.Second,
	}
}

// Budget is the capacity of one server. All its listeners share it.
type Budget struct {
	withRole, withoutRole pools
	wait                  time.Duration
}

type pools struct{ memory, disk, files *pool }

// New returns an unused budget.
func New(l Limits) *Budget {
	return &Budget{withRole: newPools(l.WithRole), withoutRole: newPools(l.WithoutRole), wait: l.Wait}
}

func newPools(s Size) pools {
	return pools{
		memory: newPool(s.Memory, errNoMemory),
		disk:   newPool(s.Disk, errNoDisk),
		files:  newPool(s.Files, errNoSlot),
	}
}

// The refusals of a [Body]. Each names what has run out.
var (
	errNoMemory = clienterror.New("no room in memory for the body", clienterror.Busy,
		"too many large requests are in progress, and your share of the memory for them is used up; nothing was changed; try again")
	errNoDisk = clienterror.New("no room on disk for the upload", clienterror.Busy,
		"too many large files are being uploaded, and your share of the disk for them is used up; nothing was changed; try again")
	errNoSlot = clienterror.New("no slot for the upload", clienterror.Busy,
		"too many files are being uploaded, and your share of the slots for them is used up; nothing was changed; try again")
)

// Refused reports whether an error of a [Body] means that there was no capacity for it.
func Refused(err error) bool { return clienterror.For(err).Class == clienterror.Busy }

// holder is whom a body is charged to. It does not depend on the token, so more tokens bring no more capacity.
type holder struct {
	// group is what officers have given access to: a user, a service account, or a role of a login.
	group string
	// member tells the requesters of a role apart. It is empty in a group of one.
	member string
}

func holderOf(p admin.Principal) holder {
	if p.Kind != admin.ByLogin {
		return holder{group: p.Requester()}
	}

	// Its name is LOGIN/ROLE/SUBJECT.
	login, rest, _ := strings.Cut(p.Name, "/")
	role, _, _ := strings.Cut(rest, "/")
	return holder{group: "login:" + login + "/" + role, member: p.Requester()}
}
