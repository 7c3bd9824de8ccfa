# A CI/CD component (GitLab Docs, "CI/CD inputs"). docs/tutorials/signing-in-ci.md#github-actions-and-gitlab-ci shows how to use it.
# A component is one file, so its script is a copy of deploy/github-action/sign.sh; TestComponentHasTheScriptOfTheAction compares them.
spec:
  inputs:
    url:
      description: Address of the Chancery server, such as https://ca.example.internal
      regex: ^https://[^/]+$ # it is also the audience of the ID token, which is compared letter by letter
    key:
      description: Name of the signing key
    files:
      description: Files and folders to sign, one on each line. Each may have the wildcards * and ?
    fingerprint:
      description: SHA-256 of the CA's root certificate. Without it or root, the runner's own roots are trusted
      default: ''
    root:
      description: PEM file with the root certificate, in place of fingerprint
      default: ''
    login:
      description: LOGIN or LOGIN/ROLE. By default the server finds the one that admits the job
      default: ''
    client-url:
      description: URL of an archive of chancery-sign for the runner's system. Without it, the runner must have the program
      default: ''
    client-sha256:
      description: SHA-256 of that archive
      default: ''
    reason:
      description: What approvers read
      default: $CI_COMMIT_REF_NAME by $GITLAB_USER_LOGIN
    timestamp:
      description: Add timestamps wherever the format allows
      type: boolean
      default: true
    wait:
      description: Wait for the approval, or for the second builder
      type: boolean
      default: true
    inside:
      description: First sign what is inside ZIP, NuGet and MSIX packages
      type: boolean
      default: false
    replace:
      description: Remove the signatures of others
      type: boolean
      default: false
    upload:
      description: Send the files to the server, which checks that the digests are theirs
      type: boolean
      default: false
    format:
      description: Format of the signatures
      default: auto
    fields:
      description: Options of the format as NAME=VALUE, one on each line
      default: ''
    report:
      description: File to which the result is written as JSON, in place of the log
      default: ''
    artifacts:
      description: Paths that the job keeps, which should hold the signed files
      type: array
    job-name:
      default: sign
    stage:
      default: deploy
    image:
      description: It needs sh, and for client-url also curl and tar
      default: buildpack-deps:stable-curl
    tags:
      description: Tags of runners that reach the server
      type: array
      default: []
    rules:
      type: array
      default:
        - if: $CI_COMMIT_TAG
---
$[[ inputs.job-name ]]:
  stage: $[[ inputs.stage ]]
  image: $[[ inputs.image ]]
  tags: $[[ inputs.tags ]]
  rules: $[[ inputs.rules ]]
  id_tokens:
    CHANCERY_ID_TOKEN:
      aud: $[[ inputs.url ]]
  artifacts:
    paths: $[[ inputs.artifacts ]]
  variables:
    CHANCERY_URL: $[[ inputs.url ]]
    CHANCERY_FINGERPRINT: $[[ inputs.fingerprint ]]
    CHANCERY_ROOT: $[[ inputs.root ]]
    CHANCERY_LOGIN: $[[ inputs.login ]]
    SIGN_CLIENT_URL: $[[ inputs.client-url ]]
    SIGN_CLIENT_SHA256: $[[ inputs.client-sha256 ]]
    SIGN_KEY: $[[ inputs.key ]]
    SIGN_FILES: $[[ inputs.files ]]
    SIGN_REASON: $[[ inputs.reason ]]
    SIGN_FORMAT: $[[ inputs.format ]]
    SIGN_FIELDS: $[[ inputs.fields ]]
    SIGN_REPORT: $[[ inputs.report ]]
    SIGN_SWITCHES: >-
      timestamp=$[[ inputs.timestamp ]] wait=$[[ inputs.wait ]] inside=$[[ inputs.inside ]]
      replace=$[[ inputs.replace ]] upload=$[[ inputs.upload ]]
  script:
    - |
      sh <<'SCRIPT'
      # Installs chancery-sign, and signs as the job. The GitHub Action and the GitLab component run this same script.
      # Inputs arrive in variables and are only ever expanded as words, so no name of a file, tag or person can become a command.
      set -eu

      fail() {
        printf 'chancery: %s\n' "$1" >&2
        exit 2
      }

      sha256() {
        if command -v sha256sum >/dev/null; then sha256sum; else shasum -a 256; fi | cut -c1-64
      }

      # install_client unpacks an archive of `make dist` into a new folder, and puts that first in PATH.
      install_client() {
        wanted=$(printf '%.64s' "$SIGN_CLIENT_SHA256" | tr 'A-F' 'a-f')
        [ ${#wanted} = 64 ] || fail "client-sha256 must be the 64 hex digits that SHA256SUMS has for the archive at client-url"

        folder=$(mktemp -d)
        curl --fail --silent --show-error --location --retry 3 --output "$folder/archive" --url "$SIGN_CLIENT_URL" ||
          fail "the client could not be downloaded from client-url"
        found=$(sha256 <"$folder/archive")
        [ "$found" = "$wanted" ] || fail "the archive at client-url has the SHA-256 $found, not $wanted; nothing of it was run"

        if [ "$(head -c 2 "$folder/archive")" = PK ]; then
          unzip -q "$folder/archive" -d "$folder"
        else
          tar -xzf "$folder/archive" -C "$folder"
        fi || fail "client-url must be that of a .tar.gz or .zip archive of chancery-sign"

        set -- "$folder"/chancery-sign_*/chancery-sign*
        [ -f "$1" ] || fail "the archive at client-url has no chancery-sign"
        PATH=$(dirname "$1"):$PATH

        # On GitHub, later steps can use the client too. Windows wants its own spelling of the folder.
        if [ -n "${GITHUB_PATH:-}" ]; then
          { cygpath -w "$(dirname "$1")" 2>/dev/null || dirname "$1"; } >>"$GITHUB_PATH"
        fi
      }

      [ -n "$CHANCERY_URL" ] || fail "the input url is missing"
      [ -n "$SIGN_KEY" ] || fail "the input key is missing"
      [ -z "$SIGN_CLIENT_URL" ] || install_client
      command -v chancery-sign >/dev/null || fail "the runner has no chancery-sign; give the inputs client-url and client-sha256"

      set -- sign "--key=$SIGN_KEY" "--format=$SIGN_FORMAT" "--reason=$SIGN_REASON"
      [ -z "$SIGN_REPORT" ] || set -- "$@" --json

      set -f
      for switch in $(printf '%s' "$SIGN_SWITCHES" | tr '[:upper:]' '[:lower:]'); do
        case $switch in
        timestamp=true) ;; # the client adds one wherever the format allows
        timestamp=false) set -- "$@" --no-timestamp ;;
        wait=true | inside=true | replace=true | upload=true) set -- "$@" "--${switch%=*}" ;;
        *=false) ;;
        *) fail "$switch: this input must be true or false" ;;
        esac
      done

      # Fields and files come one on a line. Only the files are patterns.
      IFS='
      '
      for field in $(printf '%s' "$SIGN_FIELDS" | tr -d '\r'); do
        case $field in
        *=*=*) field=\"$(printf '%s' "$field" | sed 's/"/""/g')\" ;; # the flag would split this one as a line of CSV
        esac
        set -- "$@" "--field=$field"
      done
      set +f
      files=$(printf '%s' "$SIGN_FILES" | tr -d '\r')
      [ -n "$files" ] || fail "the input files is missing"
      # shellcheck disable=SC2086
      set -- "$@" -- $files

      # The report is written last, so that it is never among the files that are signed.
      status=0
      if [ -z "$SIGN_REPORT" ]; then
        chancery-sign "$@" || status=$?
      else
        report=$(chancery-sign "$@") || status=$?
        printf '%s\n' "$report" >"$SIGN_REPORT"
      fi
      exit $status
      SCRIPT
