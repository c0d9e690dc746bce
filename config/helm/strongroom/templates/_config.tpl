{{/* The configuration file of all nodes. Variables of the pod give the ID and the addresses. */}}
{{- define "strongroom.config" -}}
{{- $tls := .Values.tls -}}
{{- $host := ternary "[::]" "0.0.0.0" (eq .Values.listenAddress "::") -}}
storage "raft" {
  path = "/var/lib/strongroom/raft"
  {{- range until (int .Values.replicas) }}

  retry_join {
    leader_api_addr = "{{ include "strongroom.scheme" $ }}://{{ include "strongroom.name" $ }}-{{ . }}.{{ include "strongroom.domain" $ }}:8200"
    {{- if and (not $tls.disable) $tls.caKey }}
    leader_ca_cert_file = "/etc/strongroom/tls/{{ $tls.caKey }}"
    {{- end }}
    {{- if and (not $tls.disable) $tls.serverName }}
    leader_tls_servername = {{ quote $tls.serverName }}
    {{- end }}
  }
  {{- end }}
}

listener "tcp" {
  address         = "{{ $host }}:8200"
  cluster_address = "{{ $host }}:8201"
  {{- if $tls.disable }}
  tls_disable     = true
  {{- else }}
  tls_cert_file   = "/etc/strongroom/tls/tls.crt"
  tls_key_file    = "/etc/strongroom/tls/tls.key"
  tls_auto_reload = true
  {{- end }}
}
{{- range .Values.seals }}

seal {{ quote .type }} {
  {{- range $key, $value := .settings }}
  {{ $key }} = {{ toJson $value }}
  {{- end }}
}
{{- end }}
{{- if .Values.unsealFromPeers }}

unseal_from_peers = true
{{- end }}

service_registration "kubernetes" {}
{{- if .Values.ui }}

ui = true
{{- end }}

# The container has no capability to lock memory. By default, Kubernetes gives it no swap space.
disable_mlock = true
# The pod has no private folder that outlasts it, apart from the data.
disable_plugin_cache = true
# Mounts in namespaces cannot use the cloud or pod identity of this server.
disable_server_identity_in_namespaces = true

log_level  = {{ quote .Values.logLevel }}
log_format = {{ quote .Values.logFormat }}
{{- end }}
