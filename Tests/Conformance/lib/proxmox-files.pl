# Runs Proxmox's plugin for CephFS storage with ceph-fuse, for ../file-suites. It writes to /etc/pve and /run.
#
# usage: perl -I PVE_STORAGE/src proxmox-files.pl CEPH_CONF SECRET
#
# The plugin and PVE::CephConfig are Proxmox's. Other modules are replaced by the few functions that these call.
use strict;
use warnings;

package PVE::Tools;
use Exporter 'import';
our @EXPORT_OK = qw(run_command file_set_contents);

sub file_get_contents { open(my $file, '<', $_[0]) or die "$_[0]: $!\n"; local $/; return scalar <$file> }
sub file_set_contents {
    my ($path, $text) = @_;
    open(my $file, '>', "$path.tmp") or die "$path: $!\n";
    print $file $text;
    close($file) && rename("$path.tmp", $path) or die "$path: $!\n";
}
sub split_list { return split(/[,;\s]+/, $_[0]) }
sub parse_host_and_port { return $_[0] =~ /^(.*?)(?::(\d+))?$/ }

# Starts a mount unit with the command that systemd runs.
sub run_command {
    my @command = @{ $_[0] };
    return if "@command" eq 'systemctl daemon-reload';
    if ($command[0] eq 'systemctl') {
        my %unit = file_get_contents("/run/systemd/system/$command[2]") =~ /^(\w+)=(.*)$/mg;
        @command = ('mount', @unit{qw(What Where)}, '-t', $unit{Type}, '-o', $unit{Options});
    }
    warn "@command\n";
    system(@command) == 0 or die "@command failed\n";
}

package PVE::Cluster;
use Exporter 'import';
our @EXPORT_OK = qw(cfs_register_file);
sub cfs_register_file { }

package PVE::JSONSchema;
use Exporter 'import';
our @EXPORT_OK = qw(get_standard_option);

package PVE::RESTEnvironment;
use Exporter 'import';
our @EXPORT_OK = qw(log_warn);
sub log_warn { warn @_ }

package PVE::ProcFSTools;
sub parse_proc_mounts { return [map { [split] } split(/\n/, PVE::Tools::file_get_contents('/proc/mounts'))] }

package PVE::Systemd;
sub escape_unit { return substr($_[0], 1) =~ tr{/}{-}r }

package PVE::Storage::Plugin;
sub config_aware_base_mkdir { File::Path::make_path($_[2]) }
sub activate_storage { File::Path::make_path("$_[2]{path}/dump", "$_[2]{path}/template/iso") }
sub status { return ((split(' ', `df -B1 --output=size,avail,used $_[2]{path}`))[-3 .. -1], 1) }

package main;
use File::Path qw(make_path);

BEGIN { $INC{"PVE/$_.pm"} = $0 for qw(Cluster JSONSchema ProcFSTools RESTEnvironment Storage/Plugin Systemd Tools) }
require PVE::Storage::CephFSPlugin;

my ($conf, $secret) = @ARGV;
my $plugin = 'PVE::Storage::CephFSPlugin';
my $settings = PVE::Tools::file_get_contents($conf);
my $config = {
    type => 'cephfs', path => '/run/pve/shared', fuse => 1, username => 'proxmox', 'fs-name' => 'files',
    monhost => PVE::CephConfig::get_monaddr_list($conf),
};

sub is {
    my ($what, $is, $expected) = @_;
    die "$what: '$is' instead of '$expected'\n" if $is ne $expected;
    print "ok $what\n";
}
sub status { return $plugin->status('shared', $config, {}) }

make_path('/etc/pve/priv/ceph', '/run/systemd/system');
$plugin->on_add_hook('shared', $config, keyring => $secret);
# The plugin does not give `monhost` to ceph-fuse, so the storage needs this file.
PVE::Tools::file_set_contents('/etc/pve/priv/ceph/shared.conf', $settings);
is('inactive at first', scalar(status()) // 'no', 'no');
$plugin->activate_storage('shared', $config, {});
my ($total, $free, $used, $active) = status();
is('status', $active && $free > 0 && $total == $free + $used, 1);

my $backup = "$config->{path}/dump/vzdump-qemu-100.vma";
my $content = join(' ', 1 .. 2_000_000);
PVE::Tools::file_set_contents($backup, $content);
$plugin->deactivate_storage('shared', $config, {});
is('deactivate', -e $backup ? 'mounted' : 'gone', 'gone');
$plugin->activate_storage('shared', $config, {});
is('read a backup after a new mount', PVE::Tools::file_get_contents($backup) eq $content, 1);
is('remove a backup', unlink($backup), 1);
$plugin->deactivate_storage('shared', $config, {});
$plugin->on_delete_hook('shared', $config);
