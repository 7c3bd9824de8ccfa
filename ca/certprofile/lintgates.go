package certprofile

import (
	"slices"

	"github.com/zmap/zlint/v3/lint"
	"github.com/zmap/zlint/v3/util"
)

// gates lists, by the OID of an extension, lints that apply if and only if a certificate has that extension. zlint has each of
// them format the OID again to find that out. A test reads this condition from zlint's source, so that an update cannot change
// it unnoticed.
var gates = map[string][]string{
	util.SubjectAlternateNameOID.String(): {
		"e_ext_san_dns_not_ia5_string", "e_ext_san_empty_name", "e_ext_san_no_entries", "e_ext_san_not_critical_without_subject",
		"e_ext_san_rfc822_format_invalid", "e_ext_san_space_dns_name", "e_ext_san_uri_format_invalid", "e_ext_san_uri_not_ia5",
		"e_ext_san_uri_relative", "e_international_dns_name_not_nfc", "e_international_dns_name_not_unicode", "e_san_bare_wildcard",
		"e_san_dns_name_includes_null_char", "e_san_dns_name_starts_with_period", "e_san_wildcard_not_first", "n_san_dns_name_duplicate",
		"n_san_iana_pub_suffix_empty",
	},
	util.IssuerAlternateNameOID.String(): {
		"e_ext_ian_dns_not_ia5_string", "e_ext_ian_empty_name", "e_ext_ian_no_entries", "e_ext_ian_rfc822_format_invalid",
		"e_ext_ian_space_dns_name", "e_ext_ian_uri_format_invalid", "e_ext_ian_uri_host_not_fqdn_or_ip", "e_ext_ian_uri_not_ia5",
		"e_ext_ian_uri_relative", "e_ian_bare_wildcard", "e_ian_dns_name_includes_null_char", "e_ian_dns_name_starts_with_period",
		"e_ian_wildcard_not_first", "w_ian_iana_pub_suffix_empty", "w_ext_ian_critical",
	},
	util.NameConstOID.String(): {
		"e_ext_name_constraints_not_critical", "e_ext_name_constraints_not_in_ca", "e_name_constraint_maximum_not_absent",
		"e_name_constraint_minimum_non_zero", "e_name_constraint_not_fqdn", "w_name_constraint_on_edi_party_name",
		"w_name_constraint_on_registered_id", "w_name_constraint_on_x400",
	},
	util.KeyUsageOID.String(): {
		"e_ext_key_usage_cert_sign_without_ca", "e_ext_key_usage_without_bits", "e_key_usage_incorrect_length",
		"w_ext_key_usage_not_critical",
	},
	util.CrlDistOID.String(): {
		"e_distribution_point_incomplete", "w_distribution_point_missing_ldap_or_uri", "w_ext_crl_distribution_marked_critical",
	},
	util.PolicyMapOID.String(): {
		"e_ext_policy_map_any_policy", "w_ext_policy_map_not_critical", "w_ext_policy_map_not_in_cert_policy",
	},
	util.BasicConstOID.String():         {"e_path_len_constraint_improperly_included", "e_basic_constr_invalid_der"},
	util.CertPolicyOID.String():         {"w_ext_cert_policy_contains_noticeref", "e_ext_cert_policy_duplicate"},
	util.AiaOID.String():                {"e_ext_aia_marked_critical"},
	util.AuthkeyOID.String():            {"e_ext_authority_key_identifier_critical"},
	util.EkuSynOid.String():             {"w_eku_critical_improperly"},
	util.FreshCRLOID.String():           {"e_ext_freshest_crl_marked_critical"},
	util.InhibitAnyPolicyOID.String():   {"e_inhibit_any_policy_not_critical"},
	util.PolicyConstOID.String():        {"e_ext_policy_constraints_not_critical"},
	util.SubjectDirAttrOID.String():     {"e_ext_subject_directory_attr_critical"},
	util.SubjectInfoAccessOID.String():  {"e_subject_info_access_marked_critical"},
	util.SubjectKeyIdentityOID.String(): {"e_ext_subject_key_identifier_critical"},
}

// plannedLint is a lint with what can be decided about it without a certificate.
type plannedLint struct {
	*lint.CertificateLint
	direct bool   // its source has no conditions that only Execute knows
	gate   string // see gates; "": it has none
}

// planLints works out once, for a set of lints, what would otherwise be worked out for each certificate.
func planLints(set lint.Registry) (plan []plannedLint) {
	gateOf := map[string]string{}
	for extension, names := range gates {
		for _, name := range names {
			gateOf[name] = extension
		}
	}
	for _, l := range set.CertificateLints().Lints() {
		plan = append(plan, plannedLint{CertificateLint: l, direct: slices.Contains(lintSources, l.Source), gate: gateOf[l.Name]})
	}
	return plan
}
