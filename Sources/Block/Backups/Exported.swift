/// Re-export the module for targets and their contents.
@_exported import BackupFormat
