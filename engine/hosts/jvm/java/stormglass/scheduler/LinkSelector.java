package stormglass.scheduler;

import java.nio.channels.SelectableChannel;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.nio.channels.spi.AbstractSelectableChannel;
import java.nio.channels.spi.AbstractSelectionKey;
import java.nio.channels.spi.AbstractSelector;
import java.nio.channels.spi.SelectorProvider;
import java.util.Collections;
import java.util.LinkedHashSet;
import java.util.Set;

/** A Selector that waits for {@link Link}s on the virtual clock. */
final class LinkSelector extends AbstractSelector {
    private final Set<SelectionKey> keys = new LinkedHashSet<>();
    private final Set<SelectionKey> selected = new LinkedHashSet<>();
    private boolean isWoken;

    LinkSelector(SelectorProvider provider) {
        super(provider);
    }

    @Override
    protected SelectionKey register(AbstractSelectableChannel channel, int ops, Object attachment) {
        SelectionKey key = new Key(channel).interestOps(ops);
        key.attach(attachment);
        keys.add(key);
        return key;
    }

    @Override
    public Set<SelectionKey> keys() {
        return Collections.unmodifiableSet(keys);
    }

    @Override
    public Set<SelectionKey> selectedKeys() {
        return selected;
    }

    /** Advances virtual time if nothing is ready, since clients call it in a busy loop. */
    @Override
    public int selectNow() {
        return select(1);
    }

    @Override
    public int select() {
        return select(0);
    }

    @Override
    public int select(long millis) {
        if (collect() == 0 && !isWoken) {
            try {
                Hooks.await(this, millis == 0 ? Scheduler.NEVER : Hooks.nanos(millis));
            } catch (InterruptedException interrupt) {
                Thread.currentThread().interrupt();
            }
            collect();
        }
        isWoken = false;
        return selected.size();
    }

    /** Drops cancelled keys, selects the ready ones, and returns the number of selected keys. */
    private int collect() {
        for (SelectionKey cancelled : cancelledKeys()) {
            deregister((Key) cancelled);
            keys.remove(cancelled);
            selected.remove(cancelled);
        }
        cancelledKeys().clear();
        for (SelectionKey key : keys) {
            if (((Key) key).update() != 0) {
                selected.add(key);
            }
        }
        return selected.size();
    }

    @Override
    public Selector wakeup() {
        isWoken = true;
        Hooks.notifyAll(this);
        return this;
    }

    @Override
    protected void implCloseSelector() {
        wakeup();
    }

    private final class Key extends AbstractSelectionKey {
        private final SelectableChannel channel;
        private int interest;
        private int ready;

        Key(SelectableChannel channel) {
            this.channel = channel;
        }

        /** Recomputes the ready operations. A connected link is always writable. */
        int update() {
            Link link = channel instanceof LinkChannel own ? own.link() : null;
            if (link != null) {
                link.watcher = LinkSelector.this;
                ready = interest & (link.isReadable() ? OP_WRITE | OP_READ : OP_WRITE);
            }
            return ready;
        }

        @Override
        public SelectableChannel channel() {
            return channel;
        }

        @Override
        public Selector selector() {
            return LinkSelector.this;
        }

        @Override
        public int interestOps() {
            return interest;
        }

        @Override
        public SelectionKey interestOps(int ops) {
            interest = ops;
            return this;
        }

        @Override
        public int readyOps() {
            return ready;
        }
    }
}
