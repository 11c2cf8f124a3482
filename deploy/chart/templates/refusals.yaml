{{- /* The schema could refuse these too, but could not say what to do. */}}
{{- $values := dict "RANGE" "range" "ENCRYPT" "encryption" "FAST_PATH" "fastPath"
  "METRICS_ADDRESS" "monitoring" "CNI_BIN_DIR" "cni.binDir" "CNI_CONF_DIR" "cni.confDir" }}
{{- range $name, $value := $values }}
  {{- if hasKey (default dict $.Values.env) (print "WEFT_" $name) }}
    {{- fail (printf "env.WEFT_%s cannot be set: use the value %s" $name $value) }}
  {{- end }}
{{- end }}
{{- range list "NAME" "NAMESPACE" "NODE_IP" "KUBE" "KUBE_GROUP" "STATE" "RUN" }}
  {{- if hasKey (default dict $.Values.env) (print "WEFT_" .) }}
    {{- fail (printf "env.WEFT_%s cannot be set, because the chart chooses it: remove it" .) }}
  {{- end }}
{{- end }}
{{- if and .Values.monitoring.operator (not .Values.monitoring.enabled) }}
  {{- fail "monitoring.operator would scrape a closed port: also set monitoring.enabled" }}
{{- end }}
