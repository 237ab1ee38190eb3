# The Go types that the page sends and receives. hack/update-console.sh joins the results into src/model.ts.
type_mappings:
  physical.AlarmState: "'Unacknowledged' | 'Acknowledged' | 'Returned' | 'Shelved'"
  physical.OverrideType: "'Bypass' | 'Unlock' | 'OutOfService'"
  physical.RecordType: string
  physical.DataType: string
  physical.TagRole: string
  physical.UnitCommandName: string
  talos.MachineRole: string
  view.Filter: Filter
  view.Occurrence: Occurrence
  view.Page: Page
packages:
  - path: github.com/fieldplane/fieldplane/pkg/console
    exclude_files: [local.go, order.go, visitors.go]
    output_path: _local/console/types/console.ts
    enum_style: union
    fallback_type: unknown
    preserve_comments: none
  - path: github.com/fieldplane/fieldplane/pkg/console/view
    exclude_files: [views.go, annunciator.go]
    output_path: _local/console/types/view.ts
    enum_style: union
    fallback_type: unknown
    preserve_comments: none
  - path: github.com/fieldplane/fieldplane/apis/talos/v1alpha1
    include_files: [types_review.go]
    output_path: _local/console/types/talos.ts
    enum_style: union
    preserve_comments: none
    # Other files of the package declare these types.
    frontmatter: |
      type MachineIdentity = { uuid?: string; serial?: string; macAddresses?: string[] }
      type MachineDisk = { path?: string; sizeBytes?: number; model?: string; serial?: string; wwid?: string }
      export type BootMedium = {
        talosVersion?: string; schematic?: string; imageFactory?: string; extensions?: string[]; secureBoot?: boolean; platform?: string
      }
      type SecretKeyReference = { name: string; key: string }
  - path: github.com/fieldplane/fieldplane/apis/physical/v1alpha1
    include_files: [types_channels.go]
    output_path: _local/console/types/physical.ts
    enum_style: union
    fallback_type: unknown
    preserve_comments: none
    # Other files of the package declare these types.
    frontmatter: |
      type Access = string
      type DataType = string
      type TagQuality = string
