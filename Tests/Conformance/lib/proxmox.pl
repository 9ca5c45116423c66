#!/usr/bin/perl
# Stands in for `pvesm`, and calls Proxmox's plugin for RBD storage. It writes to /etc/pve, so it runs only in the hosts of
# Tests/Integration/hypervisors/test_proxmox.py.
#
# usage: pvesm add rbd STORAGE --OPTION VALUE...
#        pvesm alloc|resize VOLUME BYTES
#        pvesm activate|deactivate|free VOLUME     `activate` prints the options for QEMU's -blockdev
#        pvesm check-volumes|check-devices         the latter needs the option krbd
#
# The plugin and PVE::CephConfig are Proxmox's. Other modules are replaced by the few functions that these call.
use strict;
use warnings;

package PVE::Tools;
use Exporter 'import';
our @EXPORT_OK = qw(run_command trim file_read_firstline);

# Runs a program, gives what it prints to the functions line by line, and dies if it fails.
sub run_command {
    my ($command, %options) = @_;
    my $errors = "/tmp/errors.$$";
    my $pid = open(my $lines, '-|') // die "fork: $!\n";
    if (!$pid) {
        open(STDERR, '>', $errors) or die;
        open(STDOUT, $options{output}) or die if $options{output};
        open(STDIN, $options{input}) or die if $options{input};
        exec(@$command) or die;
    }
    while (my $line = <$lines>) {
        chomp $line;
        $options{outfunc}->($line) if $options{outfunc};
    }
    close($lines);
    my $status = $?;
    open(my $said, '<', $errors) or die;
    my @said = <$said>;
    chomp @said;
    $options{errfunc}->($_) for $options{errfunc} ? @said : ();
    die join(' ', @$command) . " failed: @said\n" if $status;
}
sub trim { return $_[0] =~ s/^\s+|\s+$//gr }
sub file_read_firstline { open(my $file, '<', $_[0]) or return undef; return scalar <$file> }
sub split_list { return split(/[,;\s]+/, $_[0]) }
sub parse_host_and_port { return $_[0] =~ /^(.*?)(?::(\d+))?$/ }
sub file_get_contents { open(my $file, '<', $_[0]) or die "$_[0]: $!\n"; local $/; return scalar <$file> }
sub file_set_contents { open(my $file, '>', $_[0]) or die "$_[0]: $!\n"; print $file $_[1]; close($file) or die "$_[0]: $!\n" }

package PVE::RADOS;
# Debian's librados for Python: the module of Proxmox is a wrapper of the same library.
sub new { my ($class, %options) = @_; return bless \%options, $class }
# The plugin asks for the id before each use of a device, and Python starts slowly in an emulated machine.
my $id;
sub mon_command { return $_[1]{prefix} eq 'fsid' ? $id //= ask(@_) : ask(@_) }
sub ask {
    my ($self, $command) = @_;
    open(my $answer, '-|', '/usr/bin/python3', '-c', <<'END', JSON::encode_json($command), JSON::encode_json({%$self})) or die;
import json, rados, sys
options = json.loads(sys.argv[2])
with rados.Rados(conffile=options.pop('ceph_conf'), rados_id=options.pop('userid'), conf=options) as cluster:
    status, answer, words = cluster.mon_command(sys.argv[1], b'')
    sys.exit(words) if status else print(answer.decode())
END
    my $text = join('', <$answer>);
    close($answer) or die "no answer from the monitor\n";
    return JSON::decode_json($text);
}

package PVE::Cluster;
use Exporter 'import';
our @EXPORT_OK = qw(cfs_read_file cfs_register_file);
sub cfs_register_file { }

package PVE::RESTEnvironment;
use Exporter 'import';
our @EXPORT_OK = qw(log_warn);
sub log_warn { warn @_ }

package PVE::JSONSchema;
use Exporter 'import';
our @EXPORT_OK = qw(get_standard_option);
sub get_standard_option { return {} }

package PVE::ProcFSTools;
sub kernel_version { return (6, 8) }

package PVE::RPCEnvironment;
sub is_worker { return 0 }

package PVE::Storage::Common;
sub align_size_up { my ($size, $unit) = @_; return int(($size + $unit - 1) / $unit) * $unit }

package PVE::Storage::Plugin;
sub get_next_vm_diskname {
    my ($names, $storage, $vm) = @_;
    my %taken = map { $_ => 1 } @$names;
    for my $n (0 .. 99) {
        return "vm-$vm-disk-$n" if !$taken{"vm-$vm-disk-$n"} && !$taken{"base-$vm-disk-$n"};
    }
    die "no name is free\n";
}
sub write_common_header { syswrite($_[0], pack('Q<', $_[1])) }
sub read_common_header { sysread($_[0], my $size, 8); return unpack('Q<', $size) }

package main;
use Fcntl qw(SEEK_SET);
use JSON;

BEGIN {
    $INC{"PVE/$_.pm"} = $0 for qw(Cluster JSONSchema ProcFSTools RADOS RESTEnvironment RPCEnvironment Storage/Plugin Storage/Common Tools);
}
require PVE::Storage::RBDPlugin;
my $rbd = 'PVE::Storage::RBDPlugin';
my $storage_file = '/etc/pve/storage.json';
my ($store, $config) = -e $storage_file ? @{ decode_json(PVE::Tools::file_get_contents($storage_file)) } : ();

sub is {
    my ($what, $is, $expected) = @_;
    die "$what: '$is' instead of '$expected'\n" if $is ne $expected;
    print "ok $what\n";
}
sub names { return join(' ', map { $_->{volid} } @{ $rbd->list_images($store, $config, $_[0]) }) }
sub size { return scalar $rbd->volume_size_info($config, $store, $_[0]) }
# What QEMU reads or writes, in the way that a virtual machine is started.
sub disk {
    my ($volume, $command, $snapshot) = @_;
    my ($path) = $rbd->path($config, $volume, $store, $snapshot);
    my @readonly = $snapshot ? '-r' : ();
    my $said = '';
    PVE::Tools::run_command(['qemu-io', '-f', 'raw', @readonly, '-c', $command, $path], outfunc => sub { $said .= shift });
    die "$command on $volume: $said\n" if $said =~ /failed/;
}

# Maps a volume as the start of a container does, gives the open device to a function, and unmaps it.
sub with_device {
    my ($volume, $snapshot, $use) = @_;
    $rbd->activate_volume($store, $config, $volume, $snapshot, {}, {});
    my ($path) = $rbd->path($config, $volume, $store, $snapshot);
    open(my $device, $snapshot ? '<' : '+<', $path) or die "$path: $!\n";
    $use->($device);
    close($device) or die "$path: $!\n";
    $rbd->deactivate_volume($store, $config, $volume, $snapshot, {});
    die "$path is still there\n" if -e $path;
}
sub put { sysseek($_[0], $_[1], SEEK_SET) && syswrite($_[0], $_[2]) && $_[0]->sync or die "write: $!\n" }
sub begin { sysseek($_[0], 0, SEEK_SET); sysread($_[0], my $text, 8) or die "read: $!\n"; return $text }

sub check_devices {
    my $disk = $rbd->alloc_image($store, $config, 200, 'raw', undef, 16 * 1024);
    with_device($disk, undef, sub {
        my ($device) = @_;
        put($device, 0, 'original');
        $rbd->volume_snapshot($config, $store, $disk, 'before');
        put($device, 0, 'replaced');
        $rbd->volume_resize($config, $store, $disk, 32 << 20, 1);
        is('resize a mapped disk', sysseek($device, 0, Fcntl::SEEK_END), 32 << 20);
    });
    with_device($disk, 'before', sub { is('map a snapshot', begin($_[0]), 'original') });
    $rbd->volume_snapshot_rollback($config, $store, $disk, 'before');
    $rbd->volume_snapshot_delete($config, $store, $disk, 'before', 0);
    my $base = $rbd->create_base($store, $config, $disk);
    my $linked = $rbd->clone_image($config, $store, $base, 201);
    with_device($linked, undef, sub { is('map a linked clone', begin($_[0]), 'original'); put($_[0], 4, 'CLON') });
    with_device($linked, undef, sub { is('write to a linked clone', begin($_[0]), 'origCLON') });
    $rbd->free_image($store, $config, $linked, 0);
    $rbd->free_image($store, $config, $base, 1);
    is('remove', names(), '');
}

sub check_volumes {
    $rbd->activate_storage($store, $config, {});
    my ($total, $free, $used, $active) = $rbd->status($store, $config, {});
    is('status', $active && $total == $free + $used && $free > 0, 1);

    my $disk = $rbd->alloc_image($store, $config, 100, 'raw', undef, 64 * 1024);
    is('create', $disk, 'vm-100-disk-0');
    is('the next name', $rbd->alloc_image($store, $config, 100, 'raw', undef, 1000), 'vm-100-disk-1');
    is('list', names(100), "$store:vm-100-disk-0 $store:vm-100-disk-1");
    is('size', size($disk), 64 << 20);
    $rbd->activate_volume($store, $config, $disk, undef, {}, {});
    disk($disk, 'write -P 1 0 1M');
    $rbd->volume_resize($config, $store, $disk, 96 << 20, 0);
    is('resize', size($disk), 96 << 20);
    my (undef, undef, $occupied) = $rbd->volume_size_info($config, $store, $disk);
    is('space in use', $occupied > 0 && $occupied <= 96 << 20, 1);

    $rbd->volume_snapshot($config, $store, $disk, 'before');
    disk($disk, 'write -P 2 0 1M');
    disk($disk, 'read -P 1 0 1M', 'before');
    $rbd->volume_snapshot_rollback($config, $store, $disk, 'before');
    disk($disk, 'read -P 1 0 1M');
    is('roll back', 1, 1);
    my $clone = $rbd->clone_image($config, $store, $disk, 101, 'before');
    disk($clone, 'read -P 1 0 1M');
    disk($clone, 'write -P 3 0 4k');
    is('clone of a snapshot', $clone, 'vm-101-disk-0');
    $rbd->free_image($store, $config, $clone, 0);
    $rbd->volume_snapshot_delete($config, $store, $disk, 'before', 0);

    my $base = $rbd->create_base($store, $config, $disk);
    is('template', $base, 'base-100-disk-0');
    my $linked = $rbd->clone_image($config, $store, $base, 102);
    is('linked clone', $linked, 'base-100-disk-0/vm-102-disk-0');
    is('list with the template', names(102), "$store:$linked");
    disk($linked, 'read -P 1 0 1M');

    open(my $stream, '+>', '/tmp/stream') or die;
    $rbd->volume_export($config, $store, $stream, 'vm-102-disk-0', 'raw+size');
    sysseek($stream, 0, SEEK_SET);
    is('move to another storage', $rbd->volume_import($config, $store, $stream, 'vm-103-disk-0', 'raw+size'), "$store:vm-103-disk-0");
    disk('vm-103-disk-0', 'read -P 1 0 1M');
    is('rename', $rbd->rename_volume($config, $store, 'vm-103-disk-0', 104), "$store:vm-104-disk-0");
    my $options = $rbd->qemu_blockdev_options($config, $store, 'vm-104-disk-0', undef, { hints => { 'efi-disk' => 1 } });
    is('options of an EFI disk', $options->{image}, 'vm-104-disk-0');

    $rbd->free_image($store, $config, $_, 0) for ($linked, 'vm-104-disk-0', 'vm-100-disk-1');
    $rbd->free_image($store, $config, $base, 1);
    is('remove', names(), '');
}

sub add {
    (my $type, $store, my %options) = map { s/^--//r } @_;
    my $keyring = PVE::Tools::file_get_contents(delete $options{keyring});
    $config = { type => $type, %options };
    $rbd->options->{$_} or die "unknown option $_\n" for keys %options;
    $rbd->on_add_hook($store, $config, keyring => $keyring);
    $rbd->activate_storage($store, $config, {});
    PVE::Tools::file_set_contents($storage_file, encode_json([$store, $config]));
}

sub activate {
    my ($volume) = @_;
    $rbd->activate_volume($store, $config, $volume, undef, {}, {});
    print encode_json($rbd->qemu_blockdev_options($config, $store, $volume, undef, {})), "\n";
}

my %commands = (
    add => \&add,
    alloc => sub { $rbd->alloc_image($store, $config, $_[0] =~ /^vm-(\d+)/, 'raw', $_[0], $_[1] / 1024) },
    activate => \&activate,
    deactivate => sub { $rbd->deactivate_volume($store, $config, $_[0], undef, {}) },
    resize => sub { $rbd->volume_resize($config, $store, @_, 1) },
    free => sub { $rbd->free_image($store, $config, $_[0], 0) },
    'check-volumes' => \&check_volumes,
    'check-devices' => \&check_devices,
);
my ($command, @arguments) = @ARGV;
$commands{$command}->(@arguments);
