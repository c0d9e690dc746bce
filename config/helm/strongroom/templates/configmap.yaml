apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "strongroom.name" . }}
  {{- include "strongroom.metadata" . | nindent 2 }}
data:
  # The server reads this file last, so that its keys override those of the chart.
  user.hcl: {{ quote .Values.extraConfig }}
  server.hcl: |
    {{- include "strongroom.config" . | nindent 4 }}
