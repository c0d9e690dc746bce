{{- $name := include "strongroom.name" . -}}
{{- $scheme := include "strongroom.scheme" . -}}
{{- $host := printf "$(STRONGROOM_K8S_POD_NAME).%s" (include "strongroom.domain" .) -}}
{{- $tls := .Values.tls -}}
{{- if not (or $tls.disable $tls.secretName) -}}
{{- fail "set tls.secretName to a Secret with the certificate of the nodes, or set tls.disable=true" -}}
{{- end -}}
{{- if and .Values.unsealFromPeers (include "strongroom.hasAutoUnseal" .) -}}
{{- fail "unsealFromPeers works only with unseal keys; remove either this value or the auto-unseal entries in seals" -}}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "strongroom.metadata" . | nindent 2 }}
spec:
  serviceName: {{ $name }}-internal
  replicas: {{ .Values.replicas }}
  # A node may need the others to become ready, so all pods start together.
  podManagementPolicy: Parallel
  updateStrategy:
    type: {{ .Values.updateStrategy }}
  selector:
    matchLabels:
      {{- include "strongroom.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "strongroom.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        checksum/config: {{ print (include "strongroom.config" .) .Values.extraConfig | sha256sum | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      serviceAccountName: {{ $name }}
      # The variables for a service named "strongroom" would have the prefix of the server's own.
      enableServiceLinks: false
      # The server gives open requests, forwarded requests and sealing 30 s each.
      terminationGracePeriodSeconds: 100
      securityContext: {{ toJson .Values.podSecurityContext }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity: {{ toJson . }}
        {{- end }}
        podAntiAffinity:
          {{- $pods := dict "matchLabels" (include "strongroom.selector" . | fromYaml) }}
          {{- $machine := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $pods }}
          {{- $zone := dict "topologyKey" "topology.kubernetes.io/zone" "labelSelector" $pods }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - {weight: 100, podAffinityTerm: {{ toJson $zone }}}
          {{- if eq .Values.antiAffinity "preferred" }}
            - {weight: 100, podAffinityTerm: {{ toJson $machine }}}
          {{- else }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - {{ toJson $machine }}
          {{- end }}
      containers:
        - name: strongroom
          image: {{ quote .Values.image }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          args: [server, -config=/etc/strongroom/config/server.hcl, -config=/etc/strongroom/config/user.hcl]
          env:
            - name: STRONGROOM_K8S_POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: STRONGROOM_K8S_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: STRONGROOM_RAFT_NODE_ID, value: "$(STRONGROOM_K8S_POD_NAME)"}
            - {name: STRONGROOM_API_ADDR, value: "{{ $scheme }}://{{ $host }}:8200"}
            - {name: STRONGROOM_CLUSTER_ADDR, value: "https://{{ $host }}:8201"}
            - {name: HOME, value: /tmp}
            # The variables of commands that run in the pod.
            - {name: STRONGROOM_ADDR, value: "{{ $scheme }}://{{ $host }}:8200"}
            {{- if and (not $tls.disable) $tls.caKey }}
            - {name: STRONGROOM_CACERT, value: "/etc/strongroom/tls/{{ $tls.caKey }}"}
            {{- end }}
            {{- if and (not $tls.disable) $tls.serverName }}
            - {name: STRONGROOM_TLS_SERVER_NAME, value: {{ quote $tls.serverName }}}
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          envFrom: {{ toJson .Values.extraEnvFrom }}
          ports:
            - {name: api, containerPort: 8200}
            - {name: cluster, containerPort: 8201}
          # A node is alive in every state, because a restart would only seal it.
          {{- $alive := dict "port" "api" "scheme" (upper $scheme) "path" "/v1/sys/seal-status" }}
          startupProbe:
            httpGet: {{ toJson $alive }}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 300
          livenessProbe:
            httpGet: {{ toJson $alive }}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          # A node is ready if it is active, or a standby that reaches the active node.
          readinessProbe:
            httpGet: {port: api, scheme: {{ upper $scheme }}, path: "/v1/sys/health?standbyok=true&contact=true"}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          lifecycle:
            # The services need a moment to stop sending new connections to the pod.
            preStop: {sleep: {seconds: 5}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/strongroom}
            - {name: config, mountPath: /etc/strongroom/config, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            {{- if not $tls.disable }}
            - {name: tls, mountPath: /etc/strongroom/tls, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - {name: config, configMap: {name: {{ $name }}}}
        - {name: tmp, emptyDir: {}}
        {{- if not $tls.disable }}
        - {name: tls, secret: {secretName: {{ quote $tls.secretName }}}}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote .Values.storage.size }}
