package certprofile

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"math/big"
	"sync"
)

// A private key d with |d| ≤ 2¹⁶ comes from a broken generator, and anyone can find it. Shanks's baby-step giant-step method
// recognizes its public key: after adding or subtracting one of a few strides it is a small multiple of the base point. All
// values here are public.
const (
	babySteps  = 8192
	giantSteps = 4 // of 2·babySteps each
)

type point struct{ x, y *big.Int }

// smallKeys is the precomputed part for one curve.
type smallKeys struct {
	prime   *big.Int
	babies  map[uint64]struct{} // low bits of x; a sound key matches by chance once in 2⁴⁷
	strides []point
}

var smallKeysOn = func() map[elliptic.Curve]func() *smallKeys {
	all := map[elliptic.Curve]func() *smallKeys{}
	for _, c := range []elliptic.Curve{elliptic.P256(), elliptic.P384(), elliptic.P521()} {
		all[c] = sync.OnceValue(func() *smallKeys { return newSmallKeys(c.Params()) })
	}
	return all
}()

func newSmallKeys(c *elliptic.CurveParams) *smallKeys {
	s := &smallKeys{prime: c.P, babies: make(map[uint64]struct{}, babySteps)}
	base := point{c.Gx, c.Gy}

	// The baby steps are G, 2G, … babySteps·G. A point and its negative have the same x, so the table covers both.
	p := base
	s.babies[low64(p.x)] = struct{}{}
	for len(s.babies) < babySteps {
		p = s.add(p, base)
		s.babies[low64(p.x)] = struct{}{}
	}

	// The giant steps are the multiples of twice the last baby step.
	stride := s.add(p, p)
	for p = stride; len(s.strides) < giantSteps; p = s.add(p, stride) {
		s.strides = append(s.strides, p)
	}

	return s
}

var lowBits = new(big.Int).SetUint64(1<<64 - 1)

func low64(x *big.Int) uint64 { return new(big.Int).And(x, lowBits).Uint64() }

// add returns p + q for p ≠ -q, on a curve with a = -3 (SEC 1 §2.2.1).
func (s *smallKeys) add(p, q point) point {
	rise := new(big.Int).Sub(q.y, p.y)
	run := new(big.Int).Sub(q.x, p.x)
	if run.Sign() == 0 { // p = q, so the line is the tangent
		rise.Mul(p.x, p.x).Sub(rise, big.NewInt(1)).Mul(rise, big.NewInt(3))
		run.Lsh(p.y, 1)
	}
	slope := rise.Mul(rise, run.ModInverse(run, s.prime))
	x := s.thirdPointX(slope, p, q)
	y := new(big.Int).Sub(p.x, x)
	return point{x, y.Mul(y, slope).Sub(y, p.y).Mod(y, s.prime)}
}

// thirdPointX returns x of the third point on the line through p and q.
func (s *smallKeys) thirdPointX(slope *big.Int, p, q point) *big.Int {
	x := new(big.Int).Mul(slope, slope)
	return x.Sub(x, p.x).Sub(x, q.x).Mod(x, s.prime)
}

func (s *smallKeys) isBaby(x *big.Int) bool { _, ok := s.babies[low64(x)]; return ok }

// hasSmallKey reports whether the private key is small. encoded is the uncompressed point of k.
func hasSmallKey(k *ecdsa.PublicKey, encoded []byte) bool {
	s := smallKeysOn[k.Curve]()
	half := 1 + len(encoded)/2
	p := point{new(big.Int).SetBytes(encoded[1:half]), new(big.Int).SetBytes(encoded[half:])}

	// The slope of the line from p to each stride needs a division by the difference of their x.
	var runs [giantSteps]big.Int
	for i, q := range s.strides {
		runs[i].Sub(q.x, p.x)
	}
	if !s.invert(&runs) { // p is a stride, or its negative
		return true
	}

	// The key is small if p plus a stride, p minus a stride, or p itself is in the table.
	var slope big.Int
	for i, q := range s.strides {
		if s.isBaby(s.thirdPointX(slope.Sub(q.y, p.y).Mul(&slope, &runs[i]), p, q)) ||
			s.isBaby(s.thirdPointX(slope.Add(q.y, p.y).Mul(&slope, &runs[i]), p, q)) {
			return true
		}
	}

	return s.isBaby(p.x)
}

// invert replaces each value by its inverse, and reports whether all have one. Inverting is slow, so only their product is
// inverted: 1/a = b · 1/(ab).
func (s *smallKeys) invert(values *[giantSteps]big.Int) bool {
	var before [giantSteps]big.Int // the product of the earlier values
	product := big.NewInt(1)
	for i := range values {
		before[i].Set(product)
		product.Mul(&before[i], &values[i]).Mod(product, s.prime)
	}

	if product.ModInverse(product, s.prime) == nil {
		return false
	}

	for i := len(values) - 1; i >= 0; i-- {
		inverse := before[i].Mul(&before[i], product)
		product.Mul(product, &values[i]).Mod(product, s.prime)
		values[i].Mod(inverse, s.prime)
	}

	return true
}
