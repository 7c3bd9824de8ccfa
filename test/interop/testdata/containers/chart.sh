# Checks the chart against an API server and Kubernetes' own controller of StatefulSets. The files doc.NAME are the blocks of the
# tutorial for AWS.
. "$SCRIPTS/apiserver.sh"
kube-controller-manager --kubeconfig admin.config --controllers statefulset-controller --leader-elect=false --secure-port 0 \
	> controller.log 2>&1 &
controller=$!

# has OBJECT CONDITION: what the API server has stored meets a condition in jq.
has() { kubectl -n pki get "$1" -o json | jq -e "$2" > /dev/null || fail "$1 does not have $2"; }
render() { helm template ca deploy/chart -f values.yaml "$@"; }

# The tutorial.
cp doc.aws-values values.yaml
touch alpha-pin pgpass db-ca.pem
. ./doc.aws-install
keep waiting
create_pod waiting.json
. ./doc.aws-serve
keep serving
create_pod serving.json
has service/ca '.spec | .sessionAffinity == "None" and .externalTrafficPolicy == "Local" and .loadBalancerClass == "service.k8s.aws/nlb"'
has service/ca-crl '.spec | .sessionAffinity == "None" and .type == "LoadBalancer" and .ports[0].port == 80'
has serviceaccount/ca '.metadata.annotations["eks.amazonaws.com/role-arn"] | endswith(":role/chancery")'
has statefulset/ca '.spec.template.spec | .serviceAccountName == "ca" and .topologySpreadConstraints[0].labelSelector.matchLabels != null'
has statefulset/ca '.spec.template.spec | [.containers[], .initContainers[] | select(any(.volumeMounts[]; .name == "pins")).name] == ["signer"]
	and (.initContainers[-1].volumeMounts | any(.name == "cloudhsm-etc")) and (.containers[0].volumeMounts | all(.name != "cloudhsm-etc"))'
has statefulset/ca '.spec.volumeClaimTemplates[] | select(.metadata.name == "signer").spec.storageClassName == "gp3"'
has poddisruptionbudget/ca '.spec | .maxUnavailable == 1 and .unhealthyPodEvictionPolicy == "AlwaysAllow"'

kubectl -n pki get configmap ca -o jsonpath='{.data.chancery\.yaml}' > chancery.yaml
POD_NAME=ca-0 command chancery config check --file-only --config chancery.yaml
objects=$(sed -n 's/.*bucket: \([^,]*\), prefix: \([^}]*\)}.*/\1\/\2/p' values.yaml)
jq -e --arg objects "arn:aws:s3:::$objects*" 'any(.Statement[]; .Resource == $objects)' doc.aws-policy

# An upgrade never stops the only pod that is ready. No kubelet runs here, so the script says which pods are.
is_current() {
	revision=$(kubectl -n pki get statefulset ca -o json |
		jq -r 'select(.status.observedGeneration == .metadata.generation) | .status.updateRevision')
	kubectl -n pki get pod "$1" -o json | jq -e --arg it "$revision" '.metadata.labels["controller-revision-hash"] == $it'
}
set_ready() {
	kubectl -n pki patch pod "$1" --subresource status -p '{"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "'"$2"'"}]}}'
}
count_ready() { kubectl -n pki wait statefulset/ca --for "jsonpath={.status.readyReplicas}=$1" --timeout 2m; }
upgrade() { helm -n pki upgrade ca deploy/chart -f values.yaml --set minReadySeconds=0 "$@"; }

await $controller is_current ca-1
set_ready ca-1 True
count_ready 1
refused 'ca-1 is the only pod that is ready' upgrade --set image=chancery:2
refused 'ca-1 is the only pod that is ready' upgrade --set replicas=1
upgrade --dry-run=server --set waiting=true > /dev/null
upgrade --dry-run=server --set replicas=3 > /dev/null

serving=$(kubectl -n pki get pod ca-1 -o jsonpath='{.metadata.uid}')
upgrade --set image=chancery:2 --set updateStrategy.type=OnDelete
kubectl -n pki delete pod ca-0 --wait=false
await $controller is_current ca-0
has pod/ca-1 ".metadata.uid == \"$serving\""
set_ready ca-0 True
count_ready 2
upgrade --set image=chancery:2
await $controller is_current ca-1

# Now only the first pod is ready, which is replaced last.
count_ready 1
upgrade --set image=chancery:3
await $controller is_current ca-1
has pod/ca-0 '.spec.containers[0].image == "chancery:2"'

# Each of the usual values arrives where it belongs.
helm -n pki install usual deploy/chart -f values.yaml -f "$SCRIPTS/usual.yaml"
helm -n pki template usual deploy/chart -f values.yaml -f "$SCRIPTS/usual.yaml" | kubectl -n pki replace --dry-run=server --validate=strict -f -
for object in statefulset/usual-ca configmap/usual-ca service/usual-ca service/usual-ca-crl service/usual-ca-pods \
	poddisruptionbudget/usual-ca serviceaccount/usual-account; do
	has $object '.metadata | .labels.team == "pki" and .labels.owner == "platform" and .annotations["example.internal/team"] == "pki"'
	has $object '.metadata.labels | .["app.kubernetes.io/instance"] == "usual" and .["app.kubernetes.io/name"] == "authority"'
done
has configmap/usual-ca '.data[] | contains("usual-ca.pki.svc")'
has service/usual-ca '.spec | [.ports[].nodePort] == [30443, 30943] and .sessionAffinityConfig.clientIP.timeoutSeconds == 600
	and .externalTrafficPolicy == "Cluster" and .internalTrafficPolicy == "Local" and .allocateLoadBalancerNodePorts == false'
has service/usual-ca-crl '.spec | .ports[0].nodePort == 30080 and .healthCheckNodePort == 30081 and .clusterIP == "10.96.0.80"'
has service/usual-ca-pods '.metadata.labels.scrape == "yes"'
has poddisruptionbudget/usual-ca '.spec | .minAvailable == "50%" and .unhealthyPodEvictionPolicy == "IfHealthyBudget"'
has networkpolicy/usual '.metadata.annotations.text == "{{ stays }}"'
has statefulset/usual-ca '.spec | .podManagementPolicy == "OrderedReady" and .updateStrategy.rollingUpdate.partition == 1
	and .revisionHistoryLimit == 3 and .minReadySeconds == 120 and (.selector.matchLabels | length) == 2
	and (.volumeClaimTemplates[0] | .metadata.labels == {backup: "never"} and .spec.accessModes == ["ReadWriteOncePod"])'
has statefulset/usual-ca '.spec.template.spec | .priorityClassName == "high" and .imagePullSecrets == [{name: "mirror"}]
	and .serviceAccountName == "usual-account" and .automountServiceAccountToken and .terminationGracePeriodSeconds == 90
	and .schedulerName == "other" and .runtimeClassName == "kata" and .hostUsers == false and .dnsPolicy == "Default"
	and .dnsConfig != null and .hostAliases != null and .securityContext.runAsUser == 1000680000 and .securityContext.runAsNonRoot'
has statefulset/usual-ca '.spec.template.spec.containers[0] | .image == "registry.example.internal:5000/pki/chancery:1.10"
	and .imagePullPolicy == "Always" and .args == ["--clock-is-right"] and .envFrom != null and .lifecycle.preStop.exec.command[1] == "0"
	and .securityContext.readOnlyRootFilesystem == false and .securityContext.capabilities.drop == ["ALL"]
	and .startupProbe.failureThreshold == 360 and .livenessProbe.periodSeconds == 20 and .readinessProbe.timeoutSeconds == 9'

refused 'a node port needs the type' render --set service.type=ClusterIP --set service.nodePort=30443
refused 'needs listeners.est' render --set service.nodePorts.est=30444
refused 'need serviceAccount.create' render --set serviceAccount.create=false
refused 'give one of them' render --set serviceAccount.name=a --set serviceAccountName=b
refused 'needs a tag or a digest' render --set-json 'image={"repository": "chancery"}'
refused 'cloudHSM.region is required' render --set cloudHSM.region=
refused 'livenessProbe' render --set livenessProbe.httpGet.path=/readyz
refused 'is for a parent chart' render --set enabled=false
refused 'terminationGracePeriodSeconds to at least 75' render --set terminationGracePeriodSeconds=74
refused 'to at least 31' helm template ca deploy/chart -f "$SCRIPTS/other.yaml" --set preStopSleepSeconds=16
refused 'at most 52' render --set "fullnameOverride=$(printf 'a%052d' 0)"
refused 'at most 52' render --set fullnameOverride=ca.pki
for value in podAnnotations.scrape podLabels.scrape service.annotations.scrape nodeSelector.fast 'extraEnv[0].value'; do
	refused 'got boolean' render --set "$value=true"
done
render --set global.commonLabels.tier=1 | grep -q 'tier: "1"'
render --set service.type=ClusterIP | grep -q 'sessionAffinity: ClientIP'

# The module's secrets do not reach the server, and the server's do not reach the signer.
helm -n pki install apart deploy/chart -f values.yaml \
	--set-json 'extraEnv=[{"name": "OF_SERVER", "value": "1"}]' --set-json 'extraEnvFrom=[{"secretRef": {"name": "server"}}]' \
	--set-json 'signer.extraEnv=[{"name": "OF_MODULE", "value": "1"}]' --set-json 'signer.extraEnvFrom=[{"secretRef": {"name": "module"}}]'
variables='[(.env[].name | select(startswith("OF_"))), .envFrom[].secretRef.name]'
has statefulset/apart ".spec.template.spec.containers[0] | $variables == [\"OF_SERVER\", \"server\"]"
has statefulset/apart ".spec.template.spec.initContainers[-1] | $variables == [\"OF_MODULE\", \"module\"]"

# No secret goes into the ConfigMap. settings_in lists the chart's own lists, as arguments of --set.
settings_in() {
	sed -n "/define \"chancery.$1\"/,/end/{/{{/!p}" deploy/chart/templates/_secrets.tpl | sed 's/\.\*$/.id/; s/\.\*/[0]/'
}
test -n "$(settings_in secretSettings)"
test -n "$(settings_in urlSettings)"
for setting in $(settings_in secretSettings); do
	refused "${setting##*.} would go into a ConfigMap" render --set "config.$setting=secret"
	render --set "config.$setting=file:/run/secret" > /dev/null
done
for setting in $(settings_in urlSettings); do
	refused "${setting##*.} has credentials" render --set "config.$setting=https://ca:secret@host.test"
done
render --set 'config.publish.targets[0].url=https://host.test/a@b' --set 'config.hsm.members[0].so_pin=device' > /dev/null

# Below a parent chart, it can be turned on and off.
mkdir -p parent/charts
cp -r deploy/chart parent/charts/chancery
echo '{apiVersion: v2, name: parent, version: 1.0.0, dependencies: [{name: chancery, version: "*", condition: chancery.enabled}]}' \
	> parent/Chart.yaml
{ echo 'chancery:'; sed 's/^/  /' values.yaml; } > parent/values.yaml
helm template ca parent --set chancery.enabled=true | grep -q 'kind: StatefulSet'
test -z "$(helm template ca parent --set chancery.enabled=false)"

# Two CAs in one release share neither names nor pods. One alone keeps the name of the release.
cat > parent/Chart.yaml <<END
{apiVersion: v2, name: parent, version: 1.0.0, dependencies: [
  {name: chancery, version: "*", alias: a}, {name: chancery, version: "*", alias: b, condition: b.enabled}]}
END
for alias in a b; do echo "$alias:"; sed 's/^/  /; s/balanced$/&-'$alias/ values.yaml; done > parent/values.yaml
helm template ca parent --set b.enabled=false | grep -q 'serviceName: ca-pods'
refused 'give each its own fullnameOverride' helm template ca parent
refused 'give each its own nameOverride' helm template ca parent --set b.fullnameOverride=second,b.nameOverride=chancery
helm template ca parent --set b.fullnameOverride=second | grep -q 'app.kubernetes.io/name: "b"'

# The containers for CloudHSM run here, with their volumes as folders. AWS's tool is played by a script, which spoils the file if it fails.
mkdir -p opt/bin opt/etc run/draft run/etc
echo 'of the package' > opt/etc/cloudhsm-pkcs11.cfg
echo root > opt/etc/customerCA.crt
cat > opt/bin/configure-pkcs11 <<END
#!/bin/sh
test "\$*" = '--cluster-id cluster-abcd2345efg --region eu-central-1 --log-level warn' && test -e $PWD/run/draft/cloudhsm-pkcs11.cfg || exit 2
cat $PWD/addresses > $PWD/run/draft/cloudhsm-pkcs11.cfg
END
chmod +x opt/bin/configure-pkcs11
# command_of NAME ETC: the command of a container, for which /opt/cloudhsm/etc is that folder.
command_of() {
	kubectl -n pki get statefulset usual-ca -o json |
		jq -r --arg name "$1" '.spec.template.spec.initContainers[] | select(.name == $name) | .command + .args | "exec " + @sh' |
		sed "s|/opt/cloudhsm/etc|$PWD/$2|g; s|/opt/cloudhsm|$PWD/opt|g; s|/run/cloudhsm|$PWD/run|g"
}
failed_more_than() { test "$(grep -c 'were not renewed' sidecar.log)" -gt "$1"; }

sh -c "$(command_of cloudhsm-files opt/etc)"
sh -c "$(command_of cloudhsm run/draft)" > sidecar.log 2>&1 &
sidecar=$!
await $sidecar failed_more_than 0
test ! -e run/etc/configured || fail "the server would start without the addresses of the HSMs"

set_addresses() { echo "$1" > addresses.new; mv addresses.new addresses; }
set_addresses 10.0.1.1
await $sidecar test -e run/etc/configured
grep -x 10.0.1.1 run/etc/cloudhsm-pkcs11.cfg
grep -x root run/etc/customerCA.crt
set_addresses 10.0.2.2
await $sidecar grep -x 10.0.2.2 run/etc/cloudhsm-pkcs11.cfg

failures=$(grep -c 'were not renewed' sidecar.log)
rm addresses
await $sidecar failed_more_than "$failures"
grep -x 10.0.2.2 run/etc/cloudhsm-pkcs11.cfg
kill $sidecar
wait $sidecar
