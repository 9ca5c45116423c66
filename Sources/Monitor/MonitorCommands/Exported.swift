/// The state that commands read and change is in a module of its own.
@_exported import MonitorModel
