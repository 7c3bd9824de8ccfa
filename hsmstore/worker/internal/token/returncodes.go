package token

import (
	"fmt"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
)

// What the return codes of PKCS#11 mean for the operators who run an HSM (v2.40 §5.1, v3.0 §5.1). MODULE, TOKEN and MEMBER in a command are
// placeholders.

// Explanation is a return code in words.
type Explanation struct {
	Name    string // CKR_…
	Meaning string
	Cause   string // the likely one
	Next    string // what to do about it
}

// Explanations covers every return code of the standard.
var Explanations = map[pkcs11.Error]Explanation{
	pkcs11.CKR_CANCEL: {"CKR_CANCEL", "the call was cancelled", "someone declined it at the HSM or its PIN pad",
		"try again with somebody at the HSM: " + protocol.NextDoctor},
	pkcs11.CKR_HOST_MEMORY: {"CKR_HOST_MEMORY", "this computer has no memory left for the module",
		"memory is short, or a limit of the service (MemoryMax, ulimit) is too low", "free -m; systemctl show chancery -p MemoryMax"},
	pkcs11.CKR_SLOT_ID_INVALID: {"CKR_SLOT_ID_INVALID", "there is no such slot",
		"the HSM was disconnected, or its slots were renumbered", protocol.NextSlots},
	pkcs11.CKR_GENERAL_ERROR: {"CKR_GENERAL_ERROR", "the module failed without giving a reason",
		"its configuration or data cannot be read (file missing, owned by another user), or the HSM cannot be reached",
		"run it as the server's user and check the vendor's log: " + protocol.NextDoctor},
	pkcs11.CKR_FUNCTION_FAILED: {"CKR_FUNCTION_FAILED", "the HSM could not complete the operation",
		"the HSM is overloaded, or limits the number of calls", protocol.NextVendor},
	pkcs11.CKR_ARGUMENTS_BAD: {"CKR_ARGUMENTS_BAD", "the module does not accept an argument",
		"settings that this module needs at C_Initialize are missing (reserved:), or are malformed",
		"give them in reserved: of HSM MEMBER as the vendor describes them; " + protocol.NextDoctor},
	pkcs11.CKR_NO_EVENT: {"CKR_NO_EVENT", "no slot event has happened",
		"the module returned a code that does not apply to this call", protocol.NextReport},
	pkcs11.CKR_NEED_TO_CREATE_THREADS: {"CKR_NEED_TO_CREATE_THREADS", "the module must be allowed to start threads",
		"the library is built for another kind of application", protocol.NextReport},
	pkcs11.CKR_CANT_LOCK: {"CKR_CANT_LOCK", "the module cannot be called from several threads at once",
		"the library was built without thread support", "ask the vendor for the multi-threaded library; " + protocol.NextDoctor},
	pkcs11.CKR_ATTRIBUTE_READ_ONLY: {"CKR_ATTRIBUTE_READ_ONLY", "an attribute cannot be set or changed",
		"only the HSM or its security officer can set that attribute", protocol.NextCopy},
	pkcs11.CKR_ATTRIBUTE_SENSITIVE: {"CKR_ATTRIBUTE_SENSITIVE", "the attribute is secret and is not shown",
		"the private key is protected, as it should be", "no action is needed; if it made a step fail: " + protocol.NextReport},
	pkcs11.CKR_ATTRIBUTE_TYPE_INVALID: {"CKR_ATTRIBUTE_TYPE_INVALID", "the module does not know an attribute",
		"an older module, or one of another profile of the standard", protocol.NextCopy},
	pkcs11.CKR_ATTRIBUTE_VALUE_INVALID: {"CKR_ATTRIBUTE_VALUE_INVALID", "the module does not accept the value of an attribute",
		"a curve, key size or template that this HSM does not support", protocol.NextCopy},
	ckrActionProhibited: {"CKR_ACTION_PROHIBITED", "the HSM's policy forbids it",
		"the object must not be copied, destroyed or used in that way",
		"ask the HSM's security officer for its policy; " + protocol.NextDoctor},
	pkcs11.CKR_DATA_INVALID: {"CKR_DATA_INVALID", "the module does not accept the data",
		"this HSM implements the mechanism differently", protocol.NextReport},
	pkcs11.CKR_DATA_LEN_RANGE: {"CKR_DATA_LEN_RANGE", "the data is too long or too short",
		"this HSM implements the mechanism differently", protocol.NextReport},
	pkcs11.CKR_DEVICE_ERROR: {"CKR_DEVICE_ERROR", "the HSM or its connection failed",
		"the HSM is off, restarting, tampered with or not reachable; a client service (such as a proxy) has stopped",
		"check power and network of the HSM and its client service, then " + protocol.NextDoctor},
	pkcs11.CKR_DEVICE_MEMORY: {"CKR_DEVICE_MEMORY", "the HSM has no storage left",
		"too many objects or sessions on the token",
		"chancery hsm list; close other applications, or have their objects moved to another token"},
	pkcs11.CKR_DEVICE_REMOVED: {"CKR_DEVICE_REMOVED", "the token was removed",
		"the HSM was unplugged, restarted or lost its network", "reconnect it, then " + protocol.NextDoctor},
	pkcs11.CKR_ENCRYPTED_DATA_INVALID: {"CKR_ENCRYPTED_DATA_INVALID", "encrypted data is malformed",
		"it was created with another key or mechanism", protocol.NextReport},
	pkcs11.CKR_ENCRYPTED_DATA_LEN_RANGE: {"CKR_ENCRYPTED_DATA_LEN_RANGE", "encrypted data has a wrong length",
		"it was created with another key or mechanism", protocol.NextReport},
	pkcs11.CKR_FUNCTION_CANCELED: {"CKR_FUNCTION_CANCELED", "the call was cancelled externally",
		"the vendor's cluster failed over, or an administrator cancelled the call", protocol.NextDoctor},
	pkcs11.CKR_FUNCTION_NOT_PARALLEL: {"CKR_FUNCTION_NOT_PARALLEL", "no parallel function is running in this session",
		"the module returned a code that does not apply to this call", protocol.NextReport},
	pkcs11.CKR_FUNCTION_NOT_SUPPORTED: {"CKR_FUNCTION_NOT_SUPPORTED", "the module does not support this function",
		"a library that implements only a small part of the standard, or an old version",
		"ask the vendor for a newer library; " + protocol.NextCopy},
	pkcs11.CKR_KEY_HANDLE_INVALID: {"CKR_KEY_HANDLE_INVALID", "the key no longer exists",
		"it was deleted, the session ended, or a node of the vendor's cluster does not have it yet", protocol.NextDoctor},
	pkcs11.CKR_KEY_SIZE_RANGE: {"CKR_KEY_SIZE_RANGE", "the key is too long or too short for this HSM",
		"this HSM, or its mode (FIPS), does not allow that size", protocol.NextCopy},
	pkcs11.CKR_KEY_TYPE_INCONSISTENT: {"CKR_KEY_TYPE_INCONSISTENT", "the key type does not match the mechanism",
		"another object has the identifier of the key", "chancery hsm list; " + protocol.NextDoctor},
	pkcs11.CKR_KEY_NOT_NEEDED: {"CKR_KEY_NOT_NEEDED", "a key was given where none is needed",
		"this HSM implements the mechanism differently", protocol.NextReport},
	pkcs11.CKR_KEY_CHANGED: {"CKR_KEY_CHANGED", "the key has changed", "the key was replaced on the token",
		"do not trust the key: chancery hsm list, then " + protocol.NextDoctor},
	pkcs11.CKR_KEY_NEEDED: {"CKR_KEY_NEEDED", "a key is missing", "this HSM implements the mechanism differently",
		protocol.NextReport},
	pkcs11.CKR_KEY_INDIGESTIBLE: {"CKR_KEY_INDIGESTIBLE", "the key cannot be hashed", "its attributes forbid it",
		protocol.NextReport},
	pkcs11.CKR_KEY_FUNCTION_NOT_PERMITTED: {"CKR_KEY_FUNCTION_NOT_PERMITTED", "the key does not permit this operation",
		"an attribute of the key (CKA_SIGN, CKA_ALLOWED_MECHANISMS) or the HSM's policy forbids it",
		"check the key's attributes: pkcs11-tool --module MODULE --token-label TOKEN --login --list-objects; " + protocol.NextDoctor},
	pkcs11.CKR_KEY_NOT_WRAPPABLE: {"CKR_KEY_NOT_WRAPPABLE", "the key cannot be wrapped by that key",
		"it is WRAP_WITH_TRUSTED and the other key is not trusted, or the HSM cannot wrap keys of its kind", protocol.NextCopy},
	pkcs11.CKR_KEY_UNEXTRACTABLE: {"CKR_KEY_UNEXTRACTABLE", "the key may not leave the HSM",
		"it was generated with CKA_EXTRACTABLE=false", "use replication: native for this HSM; an existing key stays where it is"},
	pkcs11.CKR_MECHANISM_INVALID: {"CKR_MECHANISM_INVALID", "the HSM does not support this mechanism",
		"the model, its firmware, licence or mode (FIPS) excludes it",
		"pkcs11-tool --module MODULE --token-label TOKEN --list-mechanisms; " + protocol.NextCopy},
	pkcs11.CKR_MECHANISM_PARAM_INVALID: {"CKR_MECHANISM_PARAM_INVALID", "the HSM does not accept a parameter of the mechanism",
		"it supports the mechanism only with another hash, curve or salt", protocol.NextCopy},
	pkcs11.CKR_OBJECT_HANDLE_INVALID: {"CKR_OBJECT_HANDLE_INVALID", "the object no longer exists",
		"it was deleted, somebody logged out, or a node of the vendor's cluster does not have it yet", protocol.NextDoctor},
	pkcs11.CKR_OPERATION_ACTIVE: {"CKR_OPERATION_ACTIVE", "the session is busy with another operation",
		"an earlier call was not finished, or the HSM limits the number of calls", protocol.NextDoctor},
	pkcs11.CKR_OPERATION_NOT_INITIALIZED: {"CKR_OPERATION_NOT_INITIALIZED", "the operation was not initialized",
		"the module lost it, for example after a failover", protocol.NextDoctor},
	pkcs11.CKR_PIN_INCORRECT: {"CKR_PIN_INCORRECT", "the PIN is wrong",
		"the PIN was changed on the token, or the setting names the PIN of another token", protocol.NextPIN},
	pkcs11.CKR_PIN_INVALID: {"CKR_PIN_INVALID", "the PIN has characters that the token does not allow",
		"the PIN contains extra characters: spaces, a second line, or the wrong encoding", protocol.NextPIN},
	pkcs11.CKR_PIN_LEN_RANGE: {"CKR_PIN_LEN_RANGE", "the PIN is too short or too long",
		"the setting names the PIN of another token, or an empty PIN", protocol.NextPIN},
	pkcs11.CKR_PIN_EXPIRED: {"CKR_PIN_EXPIRED", "the PIN must be changed before it is used",
		"the token requires a new PIN periodically or after its first use",
		"pkcs11-tool --module MODULE --token-label TOKEN --login --change-pin; store the new PIN in the source that pin: of HSM MEMBER " +
			"names"},
	pkcs11.CKR_PIN_LOCKED: {"CKR_PIN_LOCKED", "the PIN is locked after too many failed attempts",
		"something tried a wrong PIN repeatedly", "the security officer must set a new PIN: pkcs11-tool --module MODULE --token-label " +
			"TOKEN --login --login-type so --init-pin; find out what tried the wrong PIN"},
	pkcs11.CKR_SESSION_CLOSED: {"CKR_SESSION_CLOSED", "the session was closed",
		"the HSM restarted, or closes idle sessions", protocol.NextDoctor},
	pkcs11.CKR_SESSION_COUNT: {"CKR_SESSION_COUNT", "the token cannot open more sessions",
		"other applications hold the sessions, or the HSM's limit is low",
		"close other applications, or lower sessions: of HSM MEMBER below the limit of the HSM"},
	pkcs11.CKR_SESSION_HANDLE_INVALID: {"CKR_SESSION_HANDLE_INVALID", "the session no longer exists",
		"the HSM restarted, failed over, or closes idle sessions", protocol.NextDoctor},
	pkcs11.CKR_SESSION_PARALLEL_NOT_SUPPORTED: {"CKR_SESSION_PARALLEL_NOT_SUPPORTED", "parallel sessions are not supported",
		"a very old module", "ask the vendor for a newer library"},
	pkcs11.CKR_SESSION_READ_ONLY: {"CKR_SESSION_READ_ONLY", "the session is read-only", "the token is write-protected",
		"check the flags of the token: " + protocol.NextSlots},
	pkcs11.CKR_SESSION_EXISTS: {"CKR_SESSION_EXISTS", "a session is open", "other code in this process is using the library",
		protocol.NextDoctor},
	pkcs11.CKR_SESSION_READ_ONLY_EXISTS: {"CKR_SESSION_READ_ONLY_EXISTS",
		"a read-only session blocks the login of the security officer", "other code in this process is using the library",
		protocol.NextDoctor},
	pkcs11.CKR_SESSION_READ_WRITE_SO_EXISTS: {"CKR_SESSION_READ_WRITE_SO_EXISTS", "the security officer is logged in",
		"a ceremony is running on this token", "wait for it to finish, then " + protocol.NextDoctor},
	pkcs11.CKR_SIGNATURE_INVALID: {"CKR_SIGNATURE_INVALID", "the signature is wrong",
		"the HSM used another key or damaged the data", "take the HSM out of service; " + protocol.NextReport},
	pkcs11.CKR_SIGNATURE_LEN_RANGE: {"CKR_SIGNATURE_LEN_RANGE", "the signature has a wrong length", "the HSM used another key",
		"take the HSM out of service; " + protocol.NextReport},
	pkcs11.CKR_TEMPLATE_INCOMPLETE: {"CKR_TEMPLATE_INCOMPLETE", "an attribute that this module requires is missing",
		"the module requires more than the standard", protocol.NextCopy},
	pkcs11.CKR_TEMPLATE_INCONSISTENT: {"CKR_TEMPLATE_INCONSISTENT", "attributes contradict each other or the HSM's policy",
		"the HSM cannot generate keys that may be copied by wrapping, or an unwrap template forbids it", protocol.NextCopy},
	pkcs11.CKR_TOKEN_NOT_PRESENT: {"CKR_TOKEN_NOT_PRESENT", "the slot is empty",
		"the HSM is off or not reachable, its partition is not assigned, or the module reads another configuration", protocol.NextSlots},
	pkcs11.CKR_TOKEN_NOT_RECOGNIZED: {"CKR_TOKEN_NOT_RECOGNIZED", "the module does not recognize what is in the slot",
		"the token was not initialized, or is for another vendor's module", protocol.NextSlots},
	pkcs11.CKR_TOKEN_WRITE_PROTECTED: {"CKR_TOKEN_WRITE_PROTECTED", "the token is write-protected",
		"a switch or policy on the HSM prevents writing", "ask the HSM's security officer; " + protocol.NextSlots},
	pkcs11.CKR_UNWRAPPING_KEY_HANDLE_INVALID: {"CKR_UNWRAPPING_KEY_HANDLE_INVALID", "the unwrapping key no longer exists",
		"the session ended, or a login changed the user", protocol.NextReport},
	pkcs11.CKR_UNWRAPPING_KEY_SIZE_RANGE: {"CKR_UNWRAPPING_KEY_SIZE_RANGE",
		"the unwrapping key has a size that the HSM does not accept",
		"the HSM limits transport keys to sizes other than RSA-4096 and AES-256", protocol.NextCopy},
	pkcs11.CKR_UNWRAPPING_KEY_TYPE_INCONSISTENT: {"CKR_UNWRAPPING_KEY_TYPE_INCONSISTENT", "the unwrapping key does not match the mechanism",
		"the HSM uses that number for a different mechanism", protocol.NextCopy},
	pkcs11.CKR_USER_ALREADY_LOGGED_IN: {"CKR_USER_ALREADY_LOGGED_IN", "the user is already logged in",
		"the module shares logins between applications", protocol.NextReport},
	pkcs11.CKR_USER_NOT_LOGGED_IN: {"CKR_USER_NOT_LOGGED_IN", "nobody is logged in",
		"the login was lost, as after a restart of the HSM", protocol.NextDoctor},
	pkcs11.CKR_USER_PIN_NOT_INITIALIZED: {"CKR_USER_PIN_NOT_INITIALIZED", "the token has no user PIN yet",
		"the token was initialized and the last step, setting the user PIN, was skipped",
		"pkcs11-tool --module MODULE --token-label TOKEN --login --login-type so --init-pin; store the PIN in the source that pin: of " +
			"HSM MEMBER names"},
	pkcs11.CKR_USER_TYPE_INVALID: {"CKR_USER_TYPE_INVALID", "the token does not know this kind of user",
		"a token without a security officer, or with another model of users", protocol.NextCopy},
	pkcs11.CKR_USER_ANOTHER_ALREADY_LOGGED_IN: {"CKR_USER_ANOTHER_ALREADY_LOGGED_IN", "another user is logged in",
		"the module shares logins between applications, and a ceremony is running", "wait for it to finish, then " + protocol.NextDoctor},
	pkcs11.CKR_USER_TOO_MANY_TYPES: {"CKR_USER_TOO_MANY_TYPES", "too many users are logged in",
		"the token allows one login at a time", "close other applications that use the token, then " + protocol.NextDoctor},
	pkcs11.CKR_WRAPPED_KEY_INVALID: {"CKR_WRAPPED_KEY_INVALID", "a wrapped key is damaged or was wrapped by another key",
		"the two modules use the same number for different mechanisms, or the blob was changed", protocol.NextCopy},
	pkcs11.CKR_WRAPPED_KEY_LEN_RANGE: {"CKR_WRAPPED_KEY_LEN_RANGE", "a wrapped key has a wrong length",
		"the two modules use the same number for different mechanisms", protocol.NextCopy},
	pkcs11.CKR_WRAPPING_KEY_HANDLE_INVALID: {"CKR_WRAPPING_KEY_HANDLE_INVALID", "the wrapping key no longer exists",
		"the session ended, or a login changed the user", protocol.NextReport},
	pkcs11.CKR_WRAPPING_KEY_SIZE_RANGE: {"CKR_WRAPPING_KEY_SIZE_RANGE", "the wrapping key has a size that the HSM does not accept",
		"the HSM limits wrapping keys to other sizes", protocol.NextCopy},
	pkcs11.CKR_WRAPPING_KEY_TYPE_INCONSISTENT: {"CKR_WRAPPING_KEY_TYPE_INCONSISTENT", "the wrapping key does not match the mechanism",
		"the HSM uses that number for a different mechanism", protocol.NextCopy},
	pkcs11.CKR_RANDOM_SEED_NOT_SUPPORTED: {"CKR_RANDOM_SEED_NOT_SUPPORTED", "the random source cannot be seeded",
		"the HSM seeds its own random source, as it should", "no action is needed; if it made a step fail: " + protocol.NextReport},
	pkcs11.CKR_RANDOM_NO_RNG: {"CKR_RANDOM_NO_RNG", "the token provides no random numbers",
		"the HSM does not expose its random source", "ask the vendor for evidence of its random source (FIPS 140 certificate)"},
	pkcs11.CKR_DOMAIN_PARAMS_INVALID: {"CKR_DOMAIN_PARAMS_INVALID", "the HSM does not support this curve",
		"the model, its firmware or mode (FIPS) excludes it", protocol.NextCopy},
	ckrCurveNotSupported: {"CKR_CURVE_NOT_SUPPORTED", "the HSM does not support this curve",
		"the model, its firmware or mode (FIPS) excludes it", protocol.NextCopy},
	pkcs11.CKR_BUFFER_TOO_SMALL: {"CKR_BUFFER_TOO_SMALL", "the output is longer than the module announced",
		"a fault in the module", protocol.NextReport},
	pkcs11.CKR_SAVED_STATE_INVALID: {"CKR_SAVED_STATE_INVALID", "a saved state is malformed",
		"the module returned a code that does not apply to this call", protocol.NextReport},
	pkcs11.CKR_INFORMATION_SENSITIVE: {"CKR_INFORMATION_SENSITIVE", "the information is secret", "the HSM's policy",
		protocol.NextReport},
	pkcs11.CKR_STATE_UNSAVEABLE: {"CKR_STATE_UNSAVEABLE", "the state cannot be saved",
		"the module returned a code that does not apply to this call", protocol.NextReport},
	pkcs11.CKR_CRYPTOKI_NOT_INITIALIZED: {"CKR_CRYPTOKI_NOT_INITIALIZED", "the module was not initialized",
		"something else in the process closed it, or the vendor's client service is not running",
		"start the vendor's client service, then " + protocol.NextDoctor},
	pkcs11.CKR_CRYPTOKI_ALREADY_INITIALIZED: {"CKR_CRYPTOKI_ALREADY_INITIALIZED", "the module is already initialized",
		"two libraries share one state", protocol.NextReport},
	pkcs11.CKR_MUTEX_BAD: {"CKR_MUTEX_BAD", "a mutex in the module is invalid", "a fault in the module",
		protocol.NextReport},
	pkcs11.CKR_MUTEX_NOT_LOCKED: {"CKR_MUTEX_NOT_LOCKED", "a mutex in the module was not locked", "a fault in the module",
		protocol.NextReport},
	ckrNewPINMode: {"CKR_NEW_PIN_MODE", "the token requires a new PIN", "a one-time PIN is in use",
		protocol.NextPIN},
	ckrNextOTP: {"CKR_NEXT_OTP", "the token requires the next one-time password",
		"a one-time PIN is in use, which is unsuitable for a server", "ask the HSM's security officer for a user with a fixed PIN"},
	pkcs11.CKR_FUNCTION_REJECTED: {"CKR_FUNCTION_REJECTED", "the HSM rejected the signature request",
		"the call needs approval by people at the HSM (quorum)",
		"gather the quorum that the HSM's policy requires, then " + protocol.NextDoctor},
	ckrTokenResourceExceeded: {"CKR_TOKEN_RESOURCE_EXCEEDED", "the HSM has reached a limit",
		"too many objects, sessions or operations", protocol.NextVendor},
	ckrOperationCancelFailed: {"CKR_OPERATION_CANCEL_FAILED", "an operation could not be cancelled",
		"a fault in the module", protocol.NextReport},
	ckrKeyExhausted: {"CKR_KEY_EXHAUSTED", "the key has made all the signatures it can",
		"a stateful key (HSS, XMSS), which Chancery does not use", "generate another key"},
	ckrPINTooWeak: {"CKR_PIN_TOO_WEAK", "the PIN does not satisfy the token's rules", "the PIN is too simple",
		protocol.NextPIN},
	ckrPublicKeyInvalid: {"CKR_PUBLIC_KEY_INVALID", "the public key is not valid",
		"the object on the token is damaged", protocol.NextReport},
	ckrExceededMaxIterations: {"CKR_EXCEEDED_MAX_ITERATIONS", "no prime or parameter was found in time",
		"a fault of the HSM, or of its random source", protocol.NextVendor},
	ckrFIPSSelfTestFailed: {"CKR_FIPS_SELF_TEST_FAILED", "the HSM failed its self-test",
		"the HSM is broken, or its firmware was changed", protocol.NextVendor},
	ckrLibraryLoadFailed: {"CKR_LIBRARY_LOAD_FAILED", "the module could not load a library that it needs",
		"the vendor's client is not installed completely", "install the vendor's client completely, then " + protocol.NextDoctor},
}

// Codes that miekg/pkcs11 does not name (PKCS#11 v2.40 §5.1, v3.0 and v3.1 §5.1).
const (
	ckrActionProhibited      = 0x1B
	ckrCurveNotSupported     = 0x140
	ckrNewPINMode            = 0x1B0
	ckrNextOTP               = 0x1B1
	ckrExceededMaxIterations = 0x1B5
	ckrFIPSSelfTestFailed    = 0x1B6
	ckrLibraryLoadFailed     = 0x1B7
	ckrPINTooWeak            = 0x1B8
	ckrPublicKeyInvalid      = 0x1B9
	ckrTokenResourceExceeded = 0x201
	ckrOperationCancelFailed = 0x202
	ckrKeyExhausted          = 0x203
)

// Explain describes a return code, even a non-standard one.
func Explain(rv pkcs11.Error) Explanation {
	if e, ok := Explanations[rv]; ok {
		return e
	}
	if rv >= pkcs11.CKR_VENDOR_DEFINED {
		return Explanation{fmt.Sprintf("CKR_VENDOR_DEFINED+%#x", uint(rv-pkcs11.CKR_VENDOR_DEFINED)), "a vendor-defined error",
			"see the vendor's manual under the number " + fmt.Sprintf("%#x", uint(rv)), protocol.NextVendor}
	}
	return Explanation{fmt.Sprintf("%#x", uint(rv)), "a return code that is not in any PKCS#11 version known to Chancery",
		"the module follows a newer standard, or is faulty", protocol.NextReport}
}
