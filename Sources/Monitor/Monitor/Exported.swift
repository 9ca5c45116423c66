/// The commands, reports and metrics are in a module of their own. It also exports `MonitorModel`.
@_exported import MonitorCommands
