package catest

import (
	"context"
	"time"

	"chancery/ca"
)

// Intercept returns a storage that calls a function before each read, with the name of the method. An error takes the place of the read.
func Intercept(storage ca.Storage, before func(method string) error) ca.Storage {
	i := intercepted{next: storage, before: before}
	return ca.Storage{Issuers: i, Certificates: i, Keys: i, Inventory: i, CRLs: i, Chains: i}
}

type intercepted struct {
	next   ca.Storage
	before func(method string) error
}

func (i intercepted) Issuers(ctx context.Context) ([]ca.IssuerRecord, error) {
	if err := i.before("Issuers"); err != nil {
		return nil, err
	}
	return i.next.Issuers.Issuers(ctx)
}

func (i intercepted) ForeignRevocations(ctx context.Context, issuer [32]byte) (int, error) {
	if err := i.before("ForeignRevocations"); err != nil {
		return 0, err
	}
	return i.next.Issuers.ForeignRevocations(ctx, issuer)
}

func (i intercepted) Report(ctx context.Context, entry uint64) (*ca.ReportRecord, error) {
	if err := i.before("Report"); err != nil {
		return nil, err
	}
	return i.next.Issuers.Report(ctx, entry)
}

func (i intercepted) Reports(ctx context.Context, issuer string, limit int) ([]uint64, error) {
	if err := i.before("Reports"); err != nil {
		return nil, err
	}
	return i.next.Issuers.Reports(ctx, issuer, limit)
}

func (i intercepted) Certificate(ctx context.Context, issuer [32]byte, serial []byte) (*ca.StoredCertificate, error) {
	if err := i.before("Certificate"); err != nil {
		return nil, err
	}
	return i.next.Certificates.Certificate(ctx, issuer, serial)
}

func (i intercepted) BySerials(ctx context.Context, issuers [][32]byte, serials [][]byte) ([]ca.StoredCertificate, map[string]bool, error) {
	if err := i.before("BySerials"); err != nil {
		return nil, nil, err
	}
	return i.next.Certificates.BySerials(ctx, issuers, serials)
}

func (i intercepted) Foreign(ctx context.Context, issuer [32]byte, serial []byte) (*ca.StoredCertificate, error) {
	if err := i.before("Foreign"); err != nil {
		return nil, err
	}
	return i.next.Certificates.Foreign(ctx, issuer, serial)
}

func (i intercepted) SerialState(ctx context.Context, issuer [32]byte, serial []byte) (ca.SerialState, error) {
	if err := i.before("SerialState"); err != nil {
		return ca.SerialState{}, err
	}
	return i.next.Certificates.SerialState(ctx, issuer, serial)
}

func (i intercepted) Evidence(ctx context.Context, issuer [32]byte, serial []byte) ([]byte, error) {
	if err := i.before("Evidence"); err != nil {
		return nil, err
	}
	return i.next.Certificates.Evidence(ctx, issuer, serial)
}

func (i intercepted) ArchivedEntries(ctx context.Context) (uint64, error) {
	if err := i.before("ArchivedEntries"); err != nil {
		return 0, err
	}
	return i.next.Certificates.ArchivedEntries(ctx)
}

func (i intercepted) Repeated(ctx context.Context, key [32]byte, since time.Time) (*ca.Repeated, error) {
	if err := i.before("Repeated"); err != nil {
		return nil, err
	}
	return i.next.Certificates.Repeated(ctx, key, since)
}

func (i intercepted) KeysInUse(ctx context.Context, keys [][32]byte, at time.Time) ([][32]byte, error) {
	if err := i.before("KeysInUse"); err != nil {
		return nil, err
	}
	return i.next.Keys.KeysInUse(ctx, keys, at)
}

func (i intercepted) KeyCertified(ctx context.Context, spki [32]byte) (bool, error) {
	if err := i.before("KeyCertified"); err != nil {
		return false, err
	}
	return i.next.Keys.KeyCertified(ctx, spki)
}

func (i intercepted) CertificateOfKey(ctx context.Context, issuer, spki [32]byte, profile string) (*ca.StoredCertificate, error) {
	if err := i.before("CertificateOfKey"); err != nil {
		return nil, err
	}
	return i.next.Keys.CertificateOfKey(ctx, issuer, spki, profile)
}

func (i intercepted) Unrevoked(ctx context.Context, issuer [32]byte, serial []byte) (bool, error) {
	if err := i.before("Unrevoked"); err != nil {
		return false, err
	}
	return i.next.Keys.Unrevoked(ctx, issuer, serial)
}

func (i intercepted) CertificatesWithKey(
	ctx context.Context, spki [32]byte, at time.Time, after int64, limit int,
) ([]ca.StoredCertificate, error) {
	if err := i.before("CertificatesWithKey"); err != nil {
		return nil, err
	}
	return i.next.Keys.CertificatesWithKey(ctx, spki, at, after, limit)
}

func (i intercepted) AllCertificatesWithKeys(ctx context.Context, keys [][32]byte, after int64, limit int) ([]ca.StoredCertificate, error) {
	if err := i.before("AllCertificatesWithKeys"); err != nil {
		return nil, err
	}
	return i.next.Keys.AllCertificatesWithKeys(ctx, keys, after, limit)
}

func (i intercepted) BlockedKey(ctx context.Context, spki [32]byte) (*ca.BlockedKey, error) {
	if err := i.before("BlockedKey"); err != nil {
		return nil, err
	}
	return i.next.Keys.BlockedKey(ctx, spki)
}

func (i intercepted) BlockedKeys(ctx context.Context, below uint64, limit int) ([]ca.BlockedKey, error) {
	if err := i.before("BlockedKeys"); err != nil {
		return nil, err
	}
	return i.next.Keys.BlockedKeys(ctx, below, limit)
}

func (i intercepted) Certificates(ctx context.Context, q ca.Query) ([]ca.StoredCertificate, int64, error) {
	if err := i.before("Certificates"); err != nil {
		return nil, 0, err
	}
	return i.next.Inventory.Certificates(ctx, q)
}

func (i intercepted) Newest(ctx context.Context, below, after uint64, limit int) ([]ca.StoredCertificate, error) {
	if err := i.before("Newest"); err != nil {
		return nil, err
	}
	return i.next.Inventory.Newest(ctx, below, after, limit)
}

func (i intercepted) CheckInventory(ctx context.Context, withNames bool) error {
	if err := i.before("CheckInventory"); err != nil {
		return err
	}
	return i.next.Inventory.CheckInventory(ctx, withNames)
}

func (i intercepted) InventoryMark(ctx context.Context) (uint64, error) {
	if err := i.before("InventoryMark"); err != nil {
		return 0, err
	}
	return i.next.Inventory.InventoryMark(ctx)
}

func (i intercepted) NotInInventory(ctx context.Context, limit int) (ca.Unlisted, error) {
	if err := i.before("NotInInventory"); err != nil {
		return ca.Unlisted{}, err
	}
	return i.next.Inventory.NotInInventory(ctx, limit)
}

func (i intercepted) IndexNames(ctx context.Context) (bool, error) {
	if err := i.before("IndexNames"); err != nil {
		return false, err
	}
	return i.next.Inventory.IndexNames(ctx)
}

func (i intercepted) Renewal(ctx context.Context, done uint64) (ca.Renewal, error) {
	if err := i.before("Renewal"); err != nil {
		return ca.Renewal{}, err
	}
	return i.next.Inventory.Renewal(ctx, done)
}

func (i intercepted) Expiry(ctx context.Context, from, until time.Time) ([]ca.ExpiryCount, error) {
	if err := i.before("Expiry"); err != nil {
		return nil, err
	}
	return i.next.Inventory.Expiry(ctx, from, until)
}

func (i intercepted) Revocations(ctx context.Context, issuer [32]byte, shard uint64, at time.Time) (uint64, []ca.RevokedSerial, error) {
	if err := i.before("Revocations"); err != nil {
		return 0, nil, err
	}
	return i.next.CRLs.Revocations(ctx, issuer, shard, at)
}

func (i intercepted) Released(ctx context.Context, issuer [32]byte, shard, from, to uint64) ([]ca.RevokedSerial, error) {
	if err := i.before("Released"); err != nil {
		return nil, err
	}
	return i.next.CRLs.Released(ctx, issuer, shard, from, to)
}

func (i intercepted) LastCertificate(ctx context.Context, issuer [32]byte, shard uint64, but string) (time.Time, error) {
	if err := i.before("LastCertificate"); err != nil {
		return time.Time{}, err
	}
	return i.next.CRLs.LastCertificate(ctx, issuer, shard, but)
}

func (i intercepted) DueCRLs(ctx context.Context, now time.Time) ([]ca.CRLRecord, error) {
	if err := i.before("DueCRLs"); err != nil {
		return nil, err
	}
	return i.next.CRLs.DueCRLs(ctx, now)
}

func (i intercepted) CRLsAhead(ctx context.Context, at time.Time) ([]ca.CRLRecord, error) {
	if err := i.before("CRLsAhead"); err != nil {
		return nil, err
	}
	return i.next.CRLs.CRLsAhead(ctx, at)
}

func (i intercepted) CRL(ctx context.Context, k ca.CRLKey, der bool) (*ca.CRLRecord, error) {
	if err := i.before("CRL"); err != nil {
		return nil, err
	}
	return i.next.CRLs.CRL(ctx, k, der)
}

func (i intercepted) CRLs(ctx context.Context, issuer [32]byte) ([]ca.CRLRecord, error) {
	if err := i.before("CRLs"); err != nil {
		return nil, err
	}
	return i.next.CRLs.CRLs(ctx, issuer)
}

func (i intercepted) OpenShard(ctx context.Context, issuer [32]byte, limit int) (uint64, int, error) {
	if err := i.before("OpenShard"); err != nil {
		return 0, 0, err
	}
	return i.next.CRLs.OpenShard(ctx, issuer, limit)
}

func (i intercepted) ShardEnds(ctx context.Context, issuer [32]byte, shard uint64) (time.Time, error) {
	if err := i.before("ShardEnds"); err != nil {
		return time.Time{}, err
	}
	return i.next.CRLs.ShardEnds(ctx, issuer, shard)
}

func (i intercepted) RenewalLinks(ctx context.Context, serials []string, at time.Time) ([]ca.RenewalLink, error) {
	if err := i.before("RenewalLinks"); err != nil {
		return nil, err
	}
	return i.next.Chains.RenewalLinks(ctx, serials, at)
}

func (i intercepted) UnexpiredRenewals(ctx context.Context, at time.Time) ([]ca.RenewalLink, error) {
	if err := i.before("UnexpiredRenewals"); err != nil {
		return nil, err
	}
	return i.next.Chains.UnexpiredRenewals(ctx, at)
}

func (i intercepted) ChainRevocations(ctx context.Context, first string, at time.Time) ([]ca.RevokedSerial, error) {
	if err := i.before("ChainRevocations"); err != nil {
		return nil, err
	}
	return i.next.Chains.ChainRevocations(ctx, first, at)
}

func (i intercepted) AccessEndings(
	ctx context.Context, issuer [32]byte, after []byte, at time.Time, limit int,
) ([]ca.RevokedSerial, error) {
	if err := i.before("AccessEndings"); err != nil {
		return nil, err
	}
	return i.next.Chains.AccessEndings(ctx, issuer, after, at, limit)
}
