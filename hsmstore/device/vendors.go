package device

import (
	"path/filepath"
	"slices"
	"strings"

	"chancery/hsmstore/protocol/keyalg"
)

// Vendor is what a vendor documents about its devices. The comments in [known] name the sources.
type Vendor struct {
	Hints   Profile // where a qualification finds something else, it wins
	Service string  // the daemon without which the module does not start
	NoRSA   string  // what to do if RSA keys cannot be generated
	Manual  string  // the page to read about any error, if the usual causes of return codes do not apply
	NoMLDSA string  // what to do if the standard's mechanisms for ML-DSA are missing
	// AESWraps are the vendor's own mechanisms by which an AES key wraps another key, and KWP is the mechanism among them that implements
	// RFC 5649. A vendor's number means nothing in another vendor's module.
	AESWraps []Mechanism
	KWP      uint
	// PairsPerProcess is set for a module that keeps even destroyed keys loaded until it is finalized.
	PairsPerProcess int
	// HMACKeyGen is the mechanism that generates HMAC-SHA-256 keys, on a device that computes no HMAC with a generic secret.
	HMACKeyGen uint
	// ThrottlesAsDeviceError is set for a module that reports an exceeded quota as CKR_DEVICE_ERROR.
	ThrottlesAsDeviceError bool
	// Metered is set for a service that charges for each call. An idle HSM is then probed less often.
	Metered bool
	// HasWarnings is set for a module that reports each [Warning] in a data object.
	HasWarnings bool
	// ShowsImports is set for a module whose CKA_LOCAL is false only for imported key material. Elsewhere it is false for a key that the
	// vendor's own backup has restored, too.
	ShowsImports bool
	// SharedTokens is set for a module whose tokens need no setup, so that a copied configuration reaches the keys of another CA.
	SharedTokens bool
	// DecryptsToSign is set for a module that makes PKCS #1 signatures by a raw decryption, which our signing keys forbid.
	DecryptsToSign bool
	// NoUnwrap is set for a module that cannot import keys.
	NoUnwrap bool
	// Algorithms are all that the module can use, if its vendor lists them.
	Algorithms []string
	// Card is set for a smart card: see [IsCard].
	Card bool

	// Catalogue is set for a module that takes no templates.
	Catalogue *Catalogue

	words []string // one of them is in the token's manufacturer or model, or in the module's file name
}

// Mechanism is a PKCS#11 mechanism with its name.
type Mechanism struct {
	Number uint
	Name   string
}

// cloudHSMZeroPad is CloudHSM's number for RFC 5649 (User Guide, "AES key wrapping in AWS CloudHSM").
const cloudHSMZeroPad = 0x8000216F

// Catalogue describes a module that generates a key from a label and one vendor attribute. It chooses all other attributes
// itself, CKA_ID included, so ours goes into the label: see [PackLabel].
type Catalogue struct {
	Attribute  uint
	Algorithms map[string]uint // the attribute's values
}

// known lists the vendors. The first match wins, so "azcloudhsm" must come before "cloudhsm".
var known = []Vendor{
	awsKMS,
	// Sources: "Authentication in Azure Cloud HSM" and "Troubleshoot Azure Cloud HSM" (MicrosoftDocs/azure-security-docs), and Cosmian
	// KMS's page on it. The library of Managed HSM is a subset that Microsoft supports only for TLS offload.
	{
		words: []string{"azcloudhsm"}, Service: "azure-cloud-hsm",
		Hints: Profile{Kind: "Azure Cloud HSM", Login: "USER:PASSWORD"},
	},
	// Sources: the AWS CloudHSM User Guide on PKCS #11 mechanisms, attributes and key synchronization;
	// aws-samples/aws-cloudhsm-pkcs11-examples issue 59 for the token and its PIN; mtrojnar/osslsigncode issue 421 for the label hsm1.
	// It is unknown whether the serial number survives the replacement of an HSM.
	{
		words: []string{"cloudhsm"},
		Hints: Profile{Kind: "AWS CloudHSM", Login: "USER:PASSWORD", SO: "none", NewKeys: Late, Sessions: 1024, IVs: "device"},
		// These numbers are from cloudhsm_pkcs11_vendor_defs.h, in the history of aws-samples/aws-cloudhsm-pkcs11-examples.
		AESWraps: []Mechanism{
			{0x80002109, "CKM_CLOUDHSM_AES_KEY_WRAP_NO_PAD"}, {0x8000210A, "CKM_CLOUDHSM_AES_KEY_WRAP_PKCS5_PAD"},
			{cloudHSMZeroPad, "CKM_CLOUDHSM_AES_KEY_WRAP_ZERO_PAD"},
		},
		KWP: cloudHSMZeroPad,
		NoMLDSA: "CloudHSM uses vendor-specific numbers for it, which you specify in the setting mldsa " +
			"(docs/hsms/hardware.md#aws-cloudhsm)",
	},
	// Sources: the YubiHSM 2 User Guide, pkcs11/yubihsm_pkcs11.c of Yubico/yubihsm-shell, and gravitational/teleport pull request 25370
	// for long key IDs, which modules before 2.4 cut to two bytes. Each process takes one of the 16 sessions, and the session of a
	// killed process expires only after 30 seconds. The module does not enforce CKA_MODIFIABLE=false.
	{
		words: []string{"yubihsm"}, Service: "yubihsm-connector",
		Hints: Profile{
			Kind: "YubiHSM 2", Login: "four hex digits of the authentication key's ID, then its password", SO: "none",
			NewKeys: AfterRestart, TokenObjectsOnly: true, Sessions: 16, Objects: 256,
			Lacks: []string{keyalg.AES256, "RSA-OAEP-2048", "RSA-OAEP-3072", "RSA-OAEP-4096"}, // the module has neither CMAC nor raw RSA
		},
	},
	// Sources: INITIALIZING.md of tpm2-software/tpm2-pkcs11, and trials with 1.9 on swtpm. tpm2-abrmd keeps 27 objects loaded for
	// a process, and /dev/tpmrm0 only three. The module does not enforce CKA_MODIFIABLE=false.
	{
		words: []string{"tpm2_pkcs11"}, Service: "tpm2-abrmd", PairsPerProcess: 10, // two objects each; seen with 1.9
		DecryptsToSign: true, // sign_final_ex in src/lib/sign.c
		// 1.9 encodes P-521 points wrongly, and then cannot read them itself. It generates no HMAC keys.
		Hints: Profile{
			Kind: "TPM 2.0", NewKeys: AfterRestart, TokenObjectsOnly: true, Objects: 27, Lacks: []string{"P-521", keyalg.HMAC256},
		},
	},
	// Sources: the nShield PKCS #11 guide of Security World 13.6, on load sharing, environment variables and preload. A process sees
	// the keys of another only with CKNFAST_ASSUME_SINGLE_PROCESS=0. The SO role needs preload and cksotool.
	{
		words: []string{"ncipher", "cknfast"}, Service: "the hardserver",
		HMACKeyGen: 0xDE436997, // CKM_NC_SHA256_HMAC_KEY_GEN of the vendor's pkcs11extra.h
		Hints:      Profile{Kind: "Entrust nShield", Login: "the passphrase of the softcard or card set"},
	},
	// Sources: the Luna 7 documentation on HA groups, activation, cloning and key export, and RSA in FIPS mode. By default, ten failed
	// logins lock the Crypto Officer, ten by the Partition SO erase the partition, and three by the HSM SO erase the HSM.
	{
		words: []string{"luna", "libcryptoki2"},
		NoRSA: "in FIPS mode, use Luna HSM Client 10.1 or later, or enable RSAKeyGenMechRemap in Chrystoki.conf",
		Hints: Profile{Kind: "Thales Luna", Login: "the Crypto Officer's password or challenge secret"},
	},
	// Sources: kmsp11's user_guide.md, object.cc and token.cc of GoogleCloudPlatform/kms-integrations at 032d57b6.
	{
		words: []string{"cloud kms token", "kmsp11"},
		Hints: Profile{
			Kind: "Google Cloud KMS", Login: "any text", SO: "none", NewKeys: AfterRestart, TokenObjectsOnly: true, NameLength: packedName,
		},
		ThrottlesAsDeviceError: true, // as every failed call: kmsp11/provider.cc
		Metered:                true,
		NoUnwrap:               true,
		// CKA_KMS_ALGORITHM and its values, from kmsp11/kmsp11.h of GoogleCloudPlatform/kms-integrations
		Catalogue: &Catalogue{Attribute: 0x8001E101, Algorithms: map[string]uint{
			"P-256": 12, "P-384": 13, "RSA-2048": 5, "RSA-3072": 6, "RSA-4096": 7, "RSA-4096-SHA512": 16,
			"RSA-PSS-2048": 2, "RSA-PSS-3072": 3, "RSA-PSS-4096": 4, "RSA-PSS-4096-SHA512": 15,
		}},
	},
	// Sources: its README, and its issues 445 and 230. Version 3.27 refuses to unwrap a key with the attributes that a copy needs, and
	// 3.23 has no AES key wrapping.
	{words: []string{"opencryptoki"}, Service: "pkcsslotd", Hints: Profile{Kind: "openCryptoki"}},
	// Sources: see openSC.
	{words: []string{"cardcontact", "sc-hsm"}, Service: "pcscd", Card: true, Hints: openSC("SmartCard-HSM")},
	{words: []string{"opensc"}, Service: "pcscd", Card: true, Hints: openSC("smart card")},
	// Sources: OpenBao's and EJBCA's guides, not Utimaco's manuals. It is unknown whether keys can be copied by wrapping.
	{words: []string{"utimaco", "cs_pkcs11"}, Hints: Profile{Kind: "Utimaco"}},
	// Sources: kryoptic(7), and a trial with 1.5.2, which lacks CKA_UNWRAP_TEMPLATE and cannot unwrap ML-DSA keys.
	{words: []string{"kryoptic"}, Hints: Profile{Kind: "Kryoptic"}},
	// NSS lists Ed25519 since 3.110 and then refuses the buffer that it asked for (lib/softoken/pkcs11c.c).
	{words: []string{"mozilla", "softokn"}, Hints: Profile{Kind: "NSS", SO: "none", Lacks: []string{keyalg.Ed25519}}},
	// In trials, p11-kit 0.24 to 0.26 did not forward AES key wrapping. Version 0.24 also lacks Ed25519, and serves one call at a time.
	{words: []string{"p11-kit-client"}, Service: "p11-kit server", Hints: Profile{Kind: "p11-kit"}},
	{words: []string{"softhsm"}, Hints: Profile{Kind: "SoftHSM"}},
}

// openSC returns the hints for a card behind OpenSC. That module reads a card's keys when it is initialized, ignores CKA_TOKEN=false,
// and has no C_GenerateKey. Sources: src/pkcs11/framework-pkcs15.c and pkcs11-object.c of OpenSC 0.23, and a trial with the emulator of
// Pico HSM 6.6.
func openSC(kind string) Profile {
	return Profile{Kind: kind, NewKeys: AfterRestart, TokenObjectsOnly: true, Sessions: 1, Lacks: []string{keyalg.AES256, keyalg.HMAC256}}
}

// IsCard reports whether a module is for smart cards. A card can be unplugged, and it executes one command at a time: while it generates
// a key, the calls of all other processes wait. A Pico HSM takes 124 seconds for RSA-2048 and about 1,000 for RSA-4096, on average (its
// README, "Operation time").
func IsCard(module string) bool { return VendorOf(module, "", "").Card }

// VendorOf returns what is documented about a device; nothing for an unknown device. Manufacturer and model may be empty.
func VendorOf(module, manufacturer, model string) Vendor {
	text := strings.ToLower(filepath.Base(module) + "\n" + manufacturer + "\n" + model)
	for _, h := range known {
		if slices.ContainsFunc(h.words, func(w string) bool { return strings.Contains(text, w) }) {
			h.Hints.Lacks = slices.Clone(h.Hints.Lacks)
			return h
		}
	}
	return Vendor{}
}
