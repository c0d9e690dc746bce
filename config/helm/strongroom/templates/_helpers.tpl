{{/* Name of the StatefulSet and prefix of all other names. Kubernetes adds up to 11 characters. */}}
{{- define "strongroom.name" -}}
{{- $name := .Release.Name -}}
{{- if not (contains "strongroom" $name) }}{{ $name = printf "%s-strongroom" $name }}{{ end -}}
{{- $name | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{/* Domain in which each pod has its name. */}}
{{- define "strongroom.domain" -}}
{{ include "strongroom.name" . }}-internal.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "strongroom.scheme" -}}
{{ ternary "http" "https" .Values.tls.disable }}
{{- end }}

{{/* Not empty if the pods have a seal other than Shamir. */}}
{{- define "strongroom.hasAutoUnseal" -}}
{{- range .Values.seals }}{{ if ne .type "shamir" }}true{{ end }}{{ end -}}
{{- end }}

{{- define "strongroom.selector" -}}
app.kubernetes.io/name: strongroom
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The namespace and the labels of each object. */}}
{{- define "strongroom.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "strongroom.selector" . | nindent 2 }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
  helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}
