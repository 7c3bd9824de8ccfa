package keystore

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"golang.org/x/sync/errgroup"

	"chancery/hsmstore/awskms"
	"chancery/internal/egress"
)

// region is KMS in one Region, with what was last read from it.
type region struct {
	name   string
	prefix string // of the token's aliases
	client *kms.Client
	timing Timing

	mu          sync.Mutex
	copies      map[string]regionalKey // by key ID; the map is replaced, and never changed
	listedAt    time.Time
	describedAt time.Time // when the healthy keys were last described
	err         error     // why the Region has failed; nil once it has been listed again
	failedAt    time.Time
}

// regionalKey is a primary key or a replica.
type regionalKey struct {
	key      Key
	aliases  []string // those with the token's prefix
	metadata *types.KeyMetadata
	err      error // why the key could not be described; key and metadata are then from an earlier reading, or missing

	denial   error // why the last signature was denied; reading the key cannot show that
	deniedAt time.Time
}

func (c regionalKey) healthy() bool {
	return c.err == nil && c.metadata.KeyState == types.KeyStateEnabled && len(c.aliases) > 0 && !c.expiresSoon()
}

// expiryNotice is how long before KMS deletes imported key material the module warns.
const expiryNotice = 30 * 24 * time.Hour

func (c regionalKey) expiresSoon() bool {
	return !c.key.Expires.IsZero() && time.Until(c.key.Expires) < expiryNotice
}

// unavailable reports whether the key cannot sign in this Region although nobody has stopped it, as when its imported material has expired.
func (c regionalKey) unavailable() bool {
	states := []types.KeyState{types.KeyStatePendingImport, types.KeyStateUnavailable, types.KeyStateCreating}
	return c.err == nil && c.metadata != nil && slices.Contains(states, c.metadata.KeyState)
}

// stopped reports whether an administrator has disabled the key, scheduled its deletion, or removed the permission to use it.
func (c regionalKey) stopped() bool {
	if isAny(c.err, ErrKeyState, ErrDenied) {
		return true
	}
	return c.metadata != nil && (c.metadata.KeyState == types.KeyStateDisabled || pendingDeletion(c.metadata))
}

func pendingDeletion(m *types.KeyMetadata) bool {
	return m.KeyState == types.KeyStatePendingDeletion || m.KeyState == types.KeyStatePendingReplicaDeletion
}

func newRegion(name string, settings awskms.Settings, l login, roots *x509.CertPool, timing Timing) *region {
	httpClient := egress.Command{Roots: roots}.Client(timing.Write)
	fips, dualStack := endpointStates(settings)
	client := kms.New(kms.Options{
		Region:          name,
		BaseEndpoint:    nilIfEmpty(settings.KMSEndpoint(name)),
		EndpointOptions: kms.EndpointResolverOptions{UseFIPSEndpoint: fips, UseDualStackEndpoint: dualStack},
		Credentials:     l.provider(name, settings, roots, httpClient),
		HTTPClient:      httpClient,
		Retryer:         aws.NopRetryer{}, // only the caller knows whether a call may be repeated, and where
	})
	return &region{name: name, prefix: settings.AliasPrefix(), client: client, timing: timing}
}

func endpointStates(s awskms.Settings) (fips aws.FIPSEndpointState, dualStack aws.DualStackEndpointState) {
	if s.FIPS {
		fips = aws.FIPSEndpointStateEnabled
	}
	if s.DualStack {
		dualStack = aws.DualStackEndpointStateEnabled
	}
	return fips, dualStack
}

// readRoots returns nil, which stands for the system's roots, if there is no bundle.
func readRoots(bundle string) (roots *x509.CertPool, err error) {
	if bundle == "" {
		return roots, nil
	}

	text, err := os.ReadFile(bundle)
	if err != nil {
		return nil, fmt.Errorf("%w: AWS_CA_BUNDLE: %v", ErrRefused, err)
	}
	roots = x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%w: AWS_CA_BUNDLE: %s has no PEM certificate", ErrRefused, bundle)
	}
	return roots, nil
}

func (r *region) snapshot() map[string]regionalKey {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.copies
}

func (r *region) failure() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err
}

func (r *region) failedRecently() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err != nil && time.Since(r.failedAt) < r.timing.Avoid
}

func (r *region) fail(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.err = err
	r.failedAt = time.Now()
}

// remember records a key that this process has just created.
func (r *region) remember(c regionalKey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	copies := map[string]regionalKey{c.key.ID: c}
	maps.Copy(copies, r.copies)
	r.copies = copies
}

// noteState records that a key's state has kept it from signing. The error does not say which state, and that decides about a failover.
func (r *region) noteState(ctx context.Context, id string, refusal error) {
	c, known := r.snapshot()[id]
	if c.unavailable() {
		return
	}

	if known && !c.stopped() {
		ctx, cancel := context.WithTimeout(ctx, r.timing.Sign)
		defer cancel()
		c = r.describe(ctx, id, c)
	}
	if !c.unavailable() {
		r.noteRefusal(id, refusal)
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.copies = maps.Clone(r.copies)
	r.copies[id] = c
}

// noteRefusal records that a key has refused to sign. The next refresh reads its state.
func (r *region) noteRefusal(id string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if c, known := r.copies[id]; known {
		c.err = err
		if errors.Is(err, ErrDenied) {
			c.denial, c.deniedAt = err, time.Now()
		}
		r.copies = maps.Clone(r.copies)
		r.copies[id] = c
	}
}

// forget removes a key that this process has destroyed.
func (r *region) forget(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.copies = maps.Clone(r.copies)
	delete(r.copies, id)
}

// refresh reads the Region again, unless it has just been read or has just failed. Callers search for many keys in a row.
func (r *region) refresh(ctx context.Context, healthyToo bool) {
	r.mu.Lock()
	old := r.copies
	healthyToo = healthyToo && time.Since(r.describedAt) >= r.timing.States
	current := !healthyToo && time.Since(r.listedAt) < r.timing.Listing
	r.mu.Unlock()
	if current || r.failedRecently() {
		return
	}

	copies, err := r.read(ctx, old, healthyToo)
	if err != nil {
		r.fail(err)
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.copies = copies
	r.err = nil
	r.listedAt = time.Now()
	if healthyToo {
		r.describedAt = r.listedAt
	}
}

// read lists the token's keys, and describes the keys that are new or were not healthy.
func (r *region) read(ctx context.Context, old map[string]regionalKey, healthyToo bool) (map[string]regionalKey, error) {
	aliases, err := r.listAliases(ctx)
	if err != nil {
		return nil, err
	}

	// A list may lag behind, and an alias may have been deleted by mistake. So a known key stays until KMS says that it is destroyed.
	for id := range old {
		if aliases[id] == nil {
			aliases[id] = []string{}
		}
	}

	var mu sync.Mutex
	copies := map[string]regionalKey{}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(16)
	for id, names := range aliases {
		group.Go(func() error {
			c, known := old[id]
			c.aliases = names
			if !known || healthyToo || !c.healthy() {
				c = r.describe(ctx, id, c)
			}
			if isAny(c.err, ErrUnreachable, ErrThrottled, ErrCredentials) {
				return c.err
			}

			gone := errors.Is(c.err, ErrNotFound) || c.err == nil && pendingDeletion(c.metadata)
			if gone && len(names) == 0 {
				return nil
			}

			mu.Lock()
			defer mu.Unlock()
			copies[id] = c
			return nil
		})
	}

	return copies, group.Wait()
}

// listAliases returns the token's aliases, sorted, by key ID.
func (r *region) listAliases(ctx context.Context) (map[string][]string, error) {
	aliases := map[string][]string{}
	pages := kms.NewListAliasesPaginator(r.client, &kms.ListAliasesInput{Limit: aws.Int32(100)})
	for pages.HasMorePages() {
		page, err := query(ctx, r, "ListAliases", func(ctx context.Context) (*kms.ListAliasesOutput, error) { return pages.NextPage(ctx) })
		if err != nil {
			return nil, err
		}

		for _, a := range page.Aliases {
			id := aws.ToString(a.TargetKeyId)
			if name := aws.ToString(a.AliasName); strings.HasPrefix(name, r.prefix) && id != "" {
				aliases[id] = append(aliases[id], name)
				slices.Sort(aliases[id])
			}
		}
	}
	return aliases, nil
}

// describe returns c with the current state of the key. The public key never changes, so it is read only once.
func (r *region) describe(ctx context.Context, id string, c regionalKey) regionalKey {
	described, err := query(ctx, r, "DescribeKey", func(ctx context.Context) (*kms.DescribeKeyOutput, error) {
		return r.client.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: &id})
	})
	c.err = err
	if err != nil {
		return c
	}

	name := c.key.Label
	if len(c.aliases) > 0 {
		name = strings.TrimPrefix(c.aliases[0], r.prefix)
	}
	public := c.key.Public
	c.metadata = described.KeyMetadata
	c.key = keyOf(c.metadata, name)
	c.key.Public = public

	readable := c.key.Algorithm != nil && c.metadata.KeyState == types.KeyStateEnabled
	if public != nil || !readable {
		return c
	}

	out, err := query(ctx, r, "GetPublicKey", func(ctx context.Context) (*kms.GetPublicKeyOutput, error) {
		return r.client.GetPublicKey(ctx, &kms.GetPublicKeyInput{KeyId: &id})
	})
	c.err = err
	if err == nil {
		c.key.Public = out.PublicKey
	}
	return c
}
