# A composite action (GitHub Docs, "Metadata syntax reference"). docs/tutorials/signing-in-ci.md#github-actions-and-gitlab-ci shows how to use it.
name: Sign with Chancery
description: 'Signs files with a key in the HSMs of a Chancery server. The job needs the permission id-token: write, and no secret.'

inputs:
  url:
    description: Address of the Chancery server, such as https://ca.example.internal
    required: true
  key:
    description: Name of the signing key
    required: true
  files:
    description: Files and folders to sign, one on each line. Each may have the wildcards * and ?
    required: true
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
    default: ${{ github.ref_name }} by ${{ github.actor }}
  timestamp:
    description: Add timestamps wherever the format allows
    default: 'true'
  wait:
    description: Wait for the approval, or for the second builder
    default: 'true'
  inside:
    description: First sign what is inside ZIP, NuGet and MSIX packages
    default: 'false'
  replace:
    description: Remove the signatures of others
    default: 'false'
  upload:
    description: Send the files to the server, which checks that the digests are theirs
    default: 'false'
  format:
    description: Format of the signatures
    default: auto
  fields:
    description: Options of the format as NAME=VALUE, one on each line
    default: ''
  report:
    description: File to which the result is written as JSON, in place of the log
    default: ''

runs:
  using: composite
  steps:
    - shell: bash
      run: sh "$GITHUB_ACTION_PATH/sign.sh"
      env:
        CHANCERY_URL: ${{ inputs.url }}
        CHANCERY_FINGERPRINT: ${{ inputs.fingerprint }}
        CHANCERY_ROOT: ${{ inputs.root }}
        CHANCERY_LOGIN: ${{ inputs.login }}
        SIGN_CLIENT_URL: ${{ inputs.client-url }}
        SIGN_CLIENT_SHA256: ${{ inputs.client-sha256 }}
        SIGN_KEY: ${{ inputs.key }}
        SIGN_FILES: ${{ inputs.files }}
        SIGN_REASON: ${{ inputs.reason }}
        SIGN_FORMAT: ${{ inputs.format }}
        SIGN_FIELDS: ${{ inputs.fields }}
        SIGN_REPORT: ${{ inputs.report }}
        SIGN_SWITCHES: >-
          timestamp=${{ inputs.timestamp }} wait=${{ inputs.wait }} inside=${{ inputs.inside }}
          replace=${{ inputs.replace }} upload=${{ inputs.upload }}
