{{- /* A smaller cluster cannot spare a node, so a budget would block the draining of machines. */ -}}
{{- if ge (int .Values.replicas) 3 -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "strongroom.name" . }}
  {{- include "strongroom.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "strongroom.selector" . | nindent 6 }}
{{- end }}
