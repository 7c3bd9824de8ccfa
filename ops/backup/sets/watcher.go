package sets

import (
	"cmp"
	"context"
	"crypto/hmac"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Watched describes the audit log whose checkpoints a [Watcher] reads.
type Watched struct {
	Ledger       string                 // its ID in hex
	Secret       []byte                 // nil: the database is not protected
	IsSigned     func(note string) bool // verifies the audit log's signature
	SeveralNodes bool                   // other nodes may write sets too
	Written      bool                   // the place must have a set; see [HasWritten]
}

// HasWritten reports whether this node has written a set of an audit log to a destination since the log's last recovery.
func HasWritten(d Destination, stateDir, ledger string, recoveries int) bool {
	has := openSite(d, stateDir, "").newest()
	return has.Set != "" && has.Ledger == ledger && has.Disasters.Recoveries == recoveries
}

// Watcher reads the newest checkpoints of one audit log at a destination. It remembers what it has read, so that a later call only lists
// the sets and what is new in two of each node. It is not safe for concurrent use.
type Watcher struct {
	Watched
	place *withTimeout
	sets  map[string]*watchedSet
}

// watchedSet is a set with its newest authentic checkpoint so far.
type watchedSet struct {
	Set
	file, note string
}

// NewWatcher returns a watcher. It contacts nothing.
func NewWatcher(place Place, of Watched) *Watcher {
	return &Watcher{Watched: of, place: &withTimeout{place: place, limit: answerTime}}
}

const (
	// A [Watcher] looks at no more than so many of the newest sets, and so many of the newest checkpoints of a set.
	watchedSets        = 32
	watchedCheckpoints = 16

	// setsPerNode includes the previous set, which gets the updates while a snapshot is written, and so can have the later checkpoint.
	setsPerNode = 2

	labelsAtOnce = 8
)

var errNoSets = errors.New("it has none of the backups that this node has written there; if it is a share, mount it")

// Newest calls arrived with the newest authentic checkpoints of each node, one at a time, so that a damaged file hides no rollback. It
// leaves out those that are not known to follow the audit log's last recovery, because the officers may have given them up. An error means
// that there may be newer checkpoints.
func (w *Watcher) Newest(ctx context.Context, recoveries int, arrived func(Checkpoint)) error {
	if recoveries > 0 && w.Secret == nil {
		return nil
	}

	all, err := names(ctx, w.place)
	if err != nil {
		return err
	}

	known := w.sets
	w.sets = map[string]*watchedSet{}
	for _, name := range all {
		w.sets[name] = known[name]
	}

	search := &search{Watcher: w, needsMAC: recoveries > 0, arrived: arrived, found: map[string]int{}}
	looked := 0
	for batch := range slices.Chunk(all, labelsAtOnce) {
		byNode := map[string][]*watchedSet{}
		for _, set := range search.readLabels(ctx, batch) {
			if set.Recoveries >= recoveries {
				byNode[set.Node] = append(byNode[set.Node], set)
			}
		}

		var nodes sync.WaitGroup
		for node, sets := range byNode {
			nodes.Go(func() { search.readNode(ctx, node, sets) })
		}
		nodes.Wait()

		// Failed attempts stay in a bucket, and any number of them can follow the set that gets the updates.
		looked += len(batch)
		isFarEnough := looked >= watchedSets && (len(search.own) > 0 || search.failure != nil)
		if isFarEnough || search.isComplete() {
			break
		}
	}

	if search.failure == nil && w.Written && len(search.own) == 0 {
		return errNoSets
	}
	return cmp.Or(search.failure, ctx.Err())
}

// search is one call of [Watcher.Newest].
type search struct {
	*Watcher
	needsMAC bool
	own      []Set // the audit log's sets so far, newest first

	mu      sync.Mutex
	arrived func(Checkpoint)
	found   map[string]int // sets with a checkpoint, by node
	failure error
}

// isComplete reports whether the only node's checkpoints have been found.
func (s *search) isComplete() bool {
	for _, sets := range s.found {
		if sets == setsPerNode && !s.SeveralNodes {
			return true
		}
	}
	return false
}

// readLabels returns the audit log's complete sets among some, in the same order. Labels never change, so each is read once.
func (s *search) readLabels(ctx context.Context, names []string) (own []*watchedSet) {
	sets := make([]*watchedSet, len(names))
	errs := make([]error, len(names))
	var reading sync.WaitGroup
	for i, name := range names {
		sets[i] = s.sets[name]
		if sets[i] == nil {
			sets[i] = &watchedSet{}
			reading.Go(func() { sets[i].Set, errs[i] = Read(ctx, s.place, name) })
		}
	}
	reading.Wait()

	for i, set := range sets {
		// A lifecycle rule may have moved old sets to a storage class that cannot be read. Newer sets have made them needless.
		isNeedless := allRenewed(s.own) || !s.SeveralNodes && len(s.own) >= setsPerNode
		if errs[i] != nil && isUnfetched(errs[i]) && !isNeedless {
			s.failure = cmp.Or(s.failure, errs[i])
		}
		if errs[i] != nil {
			continue
		}

		s.sets[set.Name] = set
		if set.Ledger == s.Ledger {
			s.own = append(s.own, set.Set)
			own = append(own, set)
		}
	}
	return own
}

// readNode passes on the checkpoints of one node's sets, newest first, until it has enough.
func (s *search) readNode(ctx context.Context, node string, sets []*watchedSet) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, set := range sets {
		if s.found[node] == setsPerNode {
			return
		}

		s.mu.Unlock()
		err := s.update(ctx, set)
		s.mu.Lock()

		s.failure = cmp.Or(s.failure, err)
		if set.note != "" {
			s.found[node]++
			s.arrived(Checkpoint{Note: set.note, Set: set.Name, Made: set.Made})
		}
	}
}

// update looks for a newer authentic checkpoint than the one that is known of a set.
func (s *search) update(ctx context.Context, set *watchedSet) (failure error) {
	folder := path.Join(set.Name, checkpointsFolder)
	files, err := s.lastFiles(ctx, folder, set.file)
	if err != nil {
		return err
	}

	unread := "" // the newest file that could not be fetched
	for _, name := range slices.Backward(files[max(0, len(files)-watchedCheckpoints):]) {
		file, err := s.place.Get(ctx, path.Join(folder, name))
		if err != nil {
			unread = cmp.Or(unread, name)
			failure = cmp.Or(failure, err)
		}

		_, note, _ := strings.Cut(string(file), "\n")
		hasMAC := hmac.Equal(file, checkpointFile(note, set.Recoveries, set.Made, s.Secret))
		if isAuthentic := (hasMAC || !s.needsMAC) && s.IsSigned(note); !isAuthentic {
			continue
		}

		set.note = note
		if unread != "" && unread != name+copySuffix {
			return failure
		}
		set.file = name
		return nil
	}
	return failure
}

// pagedPlace is a [Place] whose listings take a request for each page.
type pagedPlace interface {
	// ListAfter returns the first of the files whose names sort after a name, in ascending order, and whether more follow.
	ListAfter(ctx context.Context, folder, after string) (names []string, more bool, err error)
}

type page struct {
	names []string
	more  bool
}

func (w *Watcher) listAfter(ctx context.Context, folder, after string) (page, error) {
	return inTime(ctx, w.place, func() (p page, err error) {
		if paged, ok := w.place.place.(pagedPlace); ok {
			p.names, p.more, err = paged.ListAfter(ctx, folder, after)
			return p, err
		}

		p.names, err = w.place.place.List(ctx, folder)
		if errors.Is(err, fs.ErrNotExist) {
			return page{}, nil
		}
		p.names = slices.DeleteFunc(p.names, func(name string) bool { return name <= after })
		slices.Sort(p.names)
		return p, err
	})
}

// lastFiles returns checkpoints after a name in ascending order, which include the last [watchedCheckpoints]. A bucket lists in ascending
// order only, and a busy day leaves dozens of pages, so it skips those in the middle.
func (w *Watcher) lastFiles(ctx context.Context, folder, after string) (files []string, err error) {
	for first := true; ; first = false {
		p, err := w.listAfter(ctx, folder, after)
		if err != nil {
			return nil, err
		}

		files = append(files, p.names...)
		if !p.more {
			return slices.DeleteFunc(files, isTemporary), nil
		}

		after = files[len(files)-1]
		if first {
			near, err := w.nearLastUpdate(ctx, folder, updateOf(after), len(p.names))
			if err != nil {
				return nil, err
			}
			after = max(after, path.Base(checkpointName("", max(0, near-watchedCheckpoints))))
		}
	}
}

// nearLastUpdate returns the number of an update whose checkpoint is at most a page from the last. It is an exponential search, which
// begins at an update that is known to exist.
func (w *Watcher) nearLastUpdate(ctx context.Context, folder string, low, pageSize int) (int, error) {
	perPage := max(1, pageSize/2) // each update has two files
	high := lastSorted
	for high-low > perPage {
		probe := min(2*(low+perPage), (low+high)/2)
		p, err := w.listAfter(ctx, folder, path.Base(checkpointName("", probe)))
		if err != nil {
			return 0, err
		}

		p.names = slices.DeleteFunc(p.names, isTemporary)
		if len(p.names) == 0 {
			high = probe
			continue
		}

		low = max(probe, updateOf(p.names[len(p.names)-1]))
		if !p.more {
			break
		}
	}
	return low, nil
}

// lastSorted is the last number that sorts like its name.
const lastSorted = 999999

// updateOf returns the number in the name of a checkpoint, or 0.
func updateOf(name string) int {
	digits, _, _ := strings.Cut(name, "-")
	n, _ := strconv.Atoi(digits)
	return min(n, lastSorted)
}
