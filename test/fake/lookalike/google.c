//go:build ignore

// google is a PKCS#11 module that has SoftHSM do the work and behaves as Google's libkmsp11 1.9 does in front of its fake service,
// fakekms. Comments name the files in kmsp11/ of GoogleCloudPlatform/kms-integrations at de849afa.
//
// Unlike the real module, it has no secret keys, no keys that decrypt, and only one version of each key.

#define _GNU_SOURCE
#include "pkcs11go.h"

#include <dlfcn.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define LENGTH(a) (sizeof(a) / sizeof *(a))
#define CKA_KMS_ALGORITHM 0x8001E101

static CK_FUNCTION_LIST *real;
static CK_FUNCTION_LIST ours;
static CK_BBOOL yes = CK_TRUE, no = CK_FALSE;

// An algorithm fixes a key's size, padding and hash (algorithm_details.cc).
static const struct algorithm {
	CK_ULONG number, bits;
	CK_MECHANISM_TYPE mechanisms[2];
	CK_ULONG input; // the length of a digest, or of a DigestInfo for CKM_RSA_PKCS
} algorithms[] = {
	{ 12, 256, { CKM_ECDSA, CKM_ECDSA_SHA256 }, 32 },
	{ 13, 384, { CKM_ECDSA, CKM_ECDSA_SHA384 }, 48 },
	{ 5, 2048, { CKM_RSA_PKCS, CKM_SHA256_RSA_PKCS }, 19 + 32 },
	{ 6, 3072, { CKM_RSA_PKCS, CKM_SHA256_RSA_PKCS }, 19 + 32 },
	{ 7, 4096, { CKM_RSA_PKCS, CKM_SHA256_RSA_PKCS }, 19 + 32 },
	{ 16, 4096, { CKM_RSA_PKCS, CKM_SHA512_RSA_PKCS }, 19 + 64 },
	{ 2, 2048, { CKM_RSA_PKCS_PSS, CKM_SHA256_RSA_PKCS_PSS }, 32 },
	{ 3, 3072, { CKM_RSA_PKCS_PSS, CKM_SHA256_RSA_PKCS_PSS }, 32 },
	{ 4, 4096, { CKM_RSA_PKCS_PSS, CKM_SHA256_RSA_PKCS_PSS }, 32 },
	{ 15, 4096, { CKM_RSA_PKCS_PSS, CKM_SHA512_RSA_PKCS_PSS }, 64 },
};

// These are the mechanisms of mechanism.cc. 0x8001E101 is CKM_CLOUDKMS_AES_GCM.
static const CK_MECHANISM_TYPE mechanisms[] = {
	CKM_RSA_PKCS_KEY_PAIR_GEN, CKM_RSA_PKCS, CKM_RSA_PKCS_OAEP, CKM_RSA_PKCS_PSS, CKM_SHA256_RSA_PKCS, CKM_SHA512_RSA_PKCS,
	CKM_SHA256_RSA_PKCS_PSS, CKM_SHA512_RSA_PKCS_PSS, CKM_SHA_1_HMAC, CKM_SHA256_HMAC, CKM_SHA224_HMAC, CKM_SHA384_HMAC, CKM_SHA512_HMAC,
	CKM_GENERIC_SECRET_KEY_GEN, CKM_EC_KEY_PAIR_GEN, CKM_ECDSA, CKM_ECDSA_SHA256, CKM_ECDSA_SHA384, CKM_AES_KEY_GEN, CKM_AES_CBC,
	CKM_AES_CBC_PAD, CKM_AES_CTR, 0x8001E101,
};

static bool is_ec(const struct algorithm *a) { return a->mechanisms[0] == CKM_ECDSA; }

// algorithm_of recognizes a private key's algorithm by its mechanisms and size, because SoftHSM stores no vendor attributes. It
// returns NULL for an object that this module did not generate.
static const struct algorithm *algorithm_of(CK_SESSION_HANDLE s, CK_OBJECT_HANDLE h)
{
	CK_MECHANISM_TYPE allowed[LENGTH(algorithms->mechanisms)];
	CK_ATTRIBUTE list = { CKA_ALLOWED_MECHANISMS, allowed, sizeof allowed };
	if (real->C_GetAttributeValue(s, h, &list, 1) != CKR_OK || list.ulValueLen != sizeof allowed)
		return NULL;

	CK_ATTRIBUTE modulus = { CKA_MODULUS, NULL, 0 };
	bool has_modulus = real->C_GetAttributeValue(s, h, &modulus, 1) == CKR_OK;
	for (const struct algorithm *a = algorithms; a < algorithms + LENGTH(algorithms); a++) {
		bool same_size = is_ec(a) || (has_modulus && 8 * modulus.ulValueLen == a->bits);
		if (same_size && memcmp(allowed, a->mechanisms, sizeof allowed) == 0)
			return a;
	}
	return NULL;
}

// claim_name fails if a key of this name has ever existed: a key ring keeps the names of destroyed keys (session.cc).
static bool claim_name(const char *name)
{
	char path[4096];
	snprintf(path, sizeof path, "%s.key-%s", getenv("SOFTHSM2_CONF"), name);
	return mkdir(path, 0700) == 0;
}

// read_template takes the key's name and algorithm from a template, which must have nothing else (session.cc).
static CK_RV read_template(CK_ATTRIBUTE_PTR given, CK_ULONG n, char name[static 64], const struct algorithm **algorithm)
{
	static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-";

	for (CK_ATTRIBUTE_PTR a = given; a < given + n; a++) {
		switch (a->type) {
		case CKA_LABEL:
			snprintf(name, 64, "%.*s", (int)a->ulValueLen, (char *)a->pValue);
			if (a->ulValueLen == 0 || strspn(name, letters) != a->ulValueLen)
				return CKR_ATTRIBUTE_VALUE_INVALID;
			break;
		case CKA_KMS_ALGORITHM:
			for (size_t i = 0; i < LENGTH(algorithms); i++)
				if (a->ulValueLen == sizeof(CK_ULONG) && memcmp(a->pValue, &algorithms[i].number, sizeof(CK_ULONG)) == 0)
					*algorithm = &algorithms[i];
			if (*algorithm == NULL)
				return CKR_ATTRIBUTE_VALUE_INVALID;
			break;
		default:
			return CKR_TEMPLATE_INCONSISTENT;
		}
	}
	return *name == 0 || *algorithm == NULL ? CKR_TEMPLATE_INCOMPLETE : CKR_OK;
}

// generate_key_pair gives a key the attributes that Cloud KMS gives every key (object.cc).
static CK_RV generate_key_pair(CK_SESSION_HANDLE s, CK_MECHANISM_PTR m, CK_ATTRIBUTE_PTR public_template, CK_ULONG public_n,
	CK_ATTRIBUTE_PTR private_template, CK_ULONG private_n, CK_OBJECT_HANDLE_PTR hpub, CK_OBJECT_HANDLE_PTR hpriv)
{
	(void)public_template;
	if (m->mechanism != CKM_EC_KEY_PAIR_GEN && m->mechanism != CKM_RSA_PKCS_KEY_PAIR_GEN)
		return CKR_MECHANISM_INVALID;
	if (public_n > 0)
		return CKR_TEMPLATE_INCONSISTENT;

	char name[64] = "";
	const struct algorithm *a = NULL;
	CK_RV rv = read_template(private_template, private_n, name, &a);
	if (rv != CKR_OK)
		return rv;
	if (is_ec(a) != (m->mechanism == CKM_EC_KEY_PAIR_GEN))
		return CKR_TEMPLATE_INCONSISTENT;
	if (!claim_name(name))
		return CKR_ARGUMENTS_BAD;

	CK_ATTRIBUTE size = { CKA_MODULUS_BITS, (void *)&a->bits, sizeof a->bits };
	if (a->bits == 256)
		size = (CK_ATTRIBUTE){ CKA_EC_PARAMS, "\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07", 10 };
	if (a->bits == 384)
		size = (CK_ATTRIBUTE){ CKA_EC_PARAMS, "\x06\x05\x2b\x81\x04\x00\x22", 7 };

	char path[160];
	snprintf(path, sizeof path, "projects/p/locations/l/keyRings/r/cryptoKeys/%s/cryptoKeyVersions/1", name);
	CK_ATTRIBUTE label = { CKA_LABEL, name, strlen(name) }, id = { CKA_ID, path, strlen(path) };
	CK_ATTRIBUTE pub[] = { size, label, id, { CKA_TOKEN, &yes, 1 }, { CKA_WRAP, &no, 1 }, { CKA_ENCRYPT, &no, 1 } };
	CK_ATTRIBUTE priv[] = {
		label, id, { CKA_TOKEN, &yes, 1 }, { CKA_PRIVATE, &no, 1 }, { CKA_SENSITIVE, &yes, 1 }, { CKA_EXTRACTABLE, &no, 1 },
		{ CKA_SIGN, &yes, 1 }, { CKA_SIGN_RECOVER, &no, 1 }, { CKA_DECRYPT, &no, 1 }, { CKA_UNWRAP, &no, 1 },
		{ CKA_ALLOWED_MECHANISMS, (void *)a->mechanisms, sizeof a->mechanisms }, { CKA_MODIFIABLE, &no, 1 },
	};
	CK_RV made = real->C_GenerateKeyPair(s, m, pub, LENGTH(pub), priv, LENGTH(priv), hpub, hpriv);

	// The real module reads the new key from the service, which can fail after the key was created.
	return made == CKR_OK && getenv("KMS_FAILS_AFTER_CREATION") ? CKR_DEVICE_ERROR : made;
}

// generate_key answers as the real module does to a standard template (session.cc). It reads none of its arguments.
static CK_RV generate_key(void) { return CKR_TEMPLATE_INCONSISTENT; }

// destroy_object takes the public key away with the private key, and never alone (session.cc).
static CK_RV destroy_object(CK_SESSION_HANDLE s, CK_OBJECT_HANDLE h)
{
	char id[160];
	CK_ULONG class, n = 0;
	CK_ATTRIBUTE what[] = { { CKA_ID, id, sizeof id }, { CKA_CLASS, &class, sizeof class } };
	CK_RV rv = real->C_GetAttributeValue(s, h, what, 2);
	if (rv != CKR_OK)
		return rv;
	if (class != CKO_PRIVATE_KEY)
		return CKR_ACTION_PROHIBITED;

	CK_OBJECT_HANDLE both[2];
	if ((rv = real->C_FindObjectsInit(s, what, 1)) == CKR_OK) {
		rv = real->C_FindObjects(s, both, 2, &n);
		real->C_FindObjectsFinal(s);
	}
	while (rv == CKR_OK && n > 0)
		rv = real->C_DestroyObject(s, both[--n]);
	return rv;
}

// get_attribute_value adds CKA_KMS_ALGORITHM of private keys, if it is read alone.
static CK_RV get_attribute_value(CK_SESSION_HANDLE s, CK_OBJECT_HANDLE h, CK_ATTRIBUTE_PTR wanted, CK_ULONG n)
{
	const struct algorithm *a = n == 1 && wanted->type == CKA_KMS_ALGORITHM ? algorithm_of(s, h) : NULL;
	if (a == NULL)
		return real->C_GetAttributeValue(s, h, wanted, n);

	if (wanted->pValue != NULL && wanted->ulValueLen < sizeof a->number)
		return CKR_BUFFER_TOO_SMALL;
	if (wanted->pValue != NULL)
		memcpy(wanted->pValue, &a->number, sizeof a->number);
	wanted->ulValueLen = sizeof a->number;
	return CKR_OK;
}

// signing has the algorithm of each session's last C_SignInit, or NULL if the input may have any length.
static const struct algorithm *_Atomic signing[4096];

static CK_RV sign_init(CK_SESSION_HANDLE s, CK_MECHANISM_PTR m, CK_OBJECT_HANDLE h)
{
	const struct algorithm *a = algorithm_of(s, h);
	if (a != NULL && m->mechanism != a->mechanisms[0] && m->mechanism != a->mechanisms[1])
		return CKR_KEY_FUNCTION_NOT_PERMITTED; // operation/preconditions.cc

	signing[s % LENGTH(signing)] = a != NULL && m->mechanism == a->mechanisms[0] ? a : NULL;
	return real->C_SignInit(s, m, h);
}

// sign refuses the digest of another hash than the key's (operation/rsassa_pkcs1.cc, operation/kms_prehashed_signer.cc).
static CK_RV sign(CK_SESSION_HANDLE s, CK_BYTE_PTR data, CK_ULONG n, CK_BYTE_PTR signature, CK_ULONG_PTR length)
{
	// SoftHSM signs in any case, because that ends the operation.
	CK_RV rv = real->C_Sign(s, data, n, signature, length);
	const struct algorithm *a = signing[s % LENGTH(signing)];
	if (rv != CKR_OK || signature == NULL || a == NULL || n == a->input)
		return rv;
	return a->mechanisms[0] == CKM_RSA_PKCS ? CKR_DATA_INVALID : CKR_DATA_LEN_RANGE;
}

static CK_RV generate_random(CK_SESSION_HANDLE s, CK_BYTE_PTR into, CK_ULONG n)
{
	return n < 8 || n > 1024 ? CKR_ARGUMENTS_BAD : real->C_GenerateRandom(s, into, n); // session.cc
}

// login accepts any PIN, and no SO (token.cc). The keys are not private objects, so SoftHSM does not need the login either.
static CK_RV login(CK_SESSION_HANDLE s, CK_USER_TYPE user, CK_UTF8CHAR_PTR pin, CK_ULONG n)
{
	if (user != CKU_USER)
		return CKR_PIN_LOCKED;
	CK_RV rv = real->C_Login(s, user, pin, n);
	return rv == CKR_PIN_INCORRECT ? CKR_OK : rv;
}

static void pad(CK_UTF8CHAR *field, size_t size, const char *text)
{
	memset(field, ' ', size);
	memcpy(field, text, strlen(text));
}

// get_token_info follows token.cc. The fault module replaces the serial number.
static CK_RV get_token_info(CK_SLOT_ID slot, CK_TOKEN_INFO_PTR info)
{
	CK_RV rv = real->C_GetTokenInfo(slot, info);
	if (rv != CKR_OK || !(info->flags & CKF_TOKEN_INITIALIZED))
		return rv;

	pad(info->manufacturerID, sizeof info->manufacturerID, "Google");
	pad(info->model, sizeof info->model, "Cloud KMS Token");
	info->flags = CKF_RNG | CKF_TOKEN_INITIALIZED | CKF_USER_PIN_INITIALIZED | CKF_SO_PIN_LOCKED;
	info->hardwareVersion = info->firmwareVersion = (CK_VERSION){ 0, 0 };
	info->ulMinPinLen = info->ulMaxPinLen = 0;
	return CKR_OK;
}

// get_mechanism_list puts as many zeros before the mechanisms as there are mechanisms, as provider.h does.
static CK_RV get_mechanism_list(CK_SLOT_ID slot, CK_MECHANISM_TYPE_PTR list, CK_ULONG_PTR n)
{
	(void)slot;
	CK_ULONG room = *n;
	*n = 2 * LENGTH(mechanisms);
	if (list == NULL)
		return CKR_OK;
	if (room < *n)
		return CKR_BUFFER_TOO_SMALL;

	memset(list, 0, sizeof mechanisms);
	memcpy(list + LENGTH(mechanisms), mechanisms, sizeof mechanisms);
	return CKR_OK;
}

static CK_RV get_mechanism_info(CK_SLOT_ID slot, CK_MECHANISM_TYPE type, CK_MECHANISM_INFO_PTR info)
{
	bool listed = false;
	for (size_t i = 0; i < LENGTH(mechanisms); i++)
		listed |= mechanisms[i] == type;

	CK_RV rv = listed ? real->C_GetMechanismInfo(slot, type, info) : CKR_MECHANISM_INVALID;
	if (rv == CKR_OK && type == CKM_EC_KEY_PAIR_GEN) {
		info->ulMinKeySize = 256;
		info->ulMaxKeySize = 384;
	}
	return rv;
}

// absent takes the place of a function of main/unsupported.cc. It reads none of its arguments.
static CK_RV absent(void) { return CKR_FUNCTION_NOT_SUPPORTED; }
#define REPLACE(function, by) (*(void **)&ours.function = (void *)by)

__attribute__((constructor)) static void load(void)
{
	void *library = dlopen("/usr/lib/softhsm/libsofthsm2.so", RTLD_NOW | RTLD_LOCAL);
	CK_C_GetFunctionList get = library == NULL ? NULL : (CK_C_GetFunctionList)dlsym(library, "C_GetFunctionList");
	if (get == NULL || get(&real) != CKR_OK)
		return;

	ours = *real;
	ours.C_GenerateKeyPair = generate_key_pair;
	ours.C_DestroyObject = destroy_object;
	ours.C_GetAttributeValue = get_attribute_value;
	ours.C_SignInit = sign_init;
	ours.C_Sign = sign;
	ours.C_GenerateRandom = generate_random;
	ours.C_Login = login;
	ours.C_GetTokenInfo = get_token_info;
	ours.C_GetMechanismList = get_mechanism_list;
	ours.C_GetMechanismInfo = get_mechanism_info;
	REPLACE(C_GenerateKey, generate_key);
	REPLACE(C_InitToken, absent);
	REPLACE(C_InitPIN, absent);
	REPLACE(C_SetPIN, absent);
	REPLACE(C_CreateObject, absent);
	REPLACE(C_CopyObject, absent);
	REPLACE(C_SetAttributeValue, absent);
	REPLACE(C_WrapKey, absent);
	REPLACE(C_UnwrapKey, absent);
	REPLACE(C_DeriveKey, absent);
}

__attribute__((visibility("default"))) CK_RV C_GetFunctionList(CK_FUNCTION_LIST_PTR_PTR list)
{
	*list = &ours;
	return real == NULL ? CKR_GENERAL_ERROR : CKR_OK;
}
